//! Validation of handler signatures.

use quote::ToTokens;
use syn::{PathArguments, ReturnType, Safety, Type, ext::IdentExt};

use crate::errors::Errors;

use super::parse::{Handler, find_keyword};

impl Handler {
    /// Reports every rule that the function breaks.
    pub(super) fn check(&self, errors: &mut Errors) {
        self.check_qualifiers(errors);
        self.check_generics(errors);
        self.check_job(errors);
        self.check_parameters(errors);
        self.check_batch(errors);
        self.check_output(errors);
    }

    /// Requires `async`, and rejects `unsafe` and `extern`. rustc itself rejects `const async`.
    fn check_qualifiers(&self, errors: &mut Errors) {
        let signature = &self.signature;
        if signature.asyncness.is_none() {
            let message = format!("a handler must be async: write `async fn {}`", signature.ident);
            errors.push_at(signature.fn_token.span, message);
        }
        if let Safety::Unsafe(token) = &signature.safety {
            errors.push_at(
                token.span,
                "the worker cannot uphold the safety contract of a handler: leave `unsafe` out",
            );
        }
        if let Some(abi) = &signature.abi {
            errors.push_spanned(abi, "a handler must use the Rust ABI: leave `extern` out");
        }
    }

    fn check_generics(&self, errors: &mut Errors) {
        let params = &self.signature.generics.params;
        if !params.is_empty() {
            errors.push_spanned(params, "a handler must have no generic parameters: use concrete types");
        }
    }

    /// Checks that the first parameter exists and can be a job.
    fn check_job(&self, errors: &mut Errors) {
        let signature = &self.signature;
        let name = signature.ident.unraw();
        if let Some(receiver) = signature.receiver() {
            errors.push_spanned(
                receiver,
                "a handler must be a free function without `self`: pass dependencies as `State<...>`",
            );
        } else if signature.inputs.is_empty() {
            let message = format!("a handler needs a job parameter: write `{name}(job: SendEmail)`");
            errors.push_at(signature.paren_token.span.join(), message);
        } else if let Some(first) = self.parameters().next()
            && is_extractor(&first.ty)
        {
            let job = self.parameters().find_map(|parameter| job_type_name(&parameter.ty));
            let job = job.unwrap_or_else(|| "SendEmail".to_owned());
            errors.push_spanned(
                &first.ty,
                format!("the first parameter of a handler must be its job: write `{name}(job: {job}, ...)`"),
            );
        }
    }

    /// Rejects the usual wrong containers for the jobs of a batch. rustc reports all other types.
    fn check_batch(&self, errors: &mut Errors) {
        if self.batch.is_absent() {
            return;
        }
        let Some(first) = self.parameters().next() else { return };
        if self.takes("Vec") || self.takes("Batch") {
            errors.push_spanned(&first.ty, "a batch handler takes its jobs as `queuey::JobBatch<...>`");
        }
    }

    /// Returns `true` if the type of the first parameter has this name.
    pub(super) fn takes(&self, name: &str) -> bool {
        self.parameters().next().is_some_and(|first| is_named(&first.ty, name))
    }

    /// Rejects references, `impl Trait` and `#[cfg]` in parameters.
    fn check_parameters(&self, errors: &mut Errors) {
        for parameter in self.parameters() {
            if let Type::Reference(reference) = ungrouped(&parameter.ty) {
                let owned = &reference.elem.to_token_stream().to_string();
                errors.push_spanned(
                    &parameter.ty,
                    format!("handler parameters must be owned: write `{owned}`, without `&`"),
                );
            }
            let keyword = find_keyword("impl", parameter.ty.to_token_stream());
            errors.push_if(keyword, "`impl` makes a handler generic: use a concrete type");
            for attribute in &parameter.attrs {
                if ["cfg", "cfg_attr"].iter().any(|name| attribute.path().is_ident(name)) {
                    errors.push_spanned(
                        attribute,
                        "handler parameters cannot be conditional: put `#[cfg]` on the function",
                    );
                }
            }
        }
    }

    /// Rejects `!` and `impl Trait` in the return type.
    fn check_output(&self, errors: &mut Errors) {
        const EXPECTED: &str =
            "a handler must return `()`, `Result<(), JobError>` or `Result<(), E>`: name the type";
        let ReturnType::Type(_, output) = &self.signature.output else { return };
        if let Type::Never(never) = ungrouped(output) {
            errors.push_at(never.bang_token.span, EXPECTED);
        }
        // For `fn … -> impl Future`, the missing `async` is already reported.
        if self.signature.asyncness.is_some() {
            errors.push_if(find_keyword("impl", output.to_token_stream()), EXPECTED);
        }
    }
}

/// Returns `true` if the last part of the type's path is `name`.
pub(super) fn is_named(ty: &Type, name: &str) -> bool {
    matches!(ungrouped(ty), Type::Path(path) if path.path.segments.last().is_some_and(|last| last.ident == name))
}

/// Returns `true` if the type is named `JobContext` or `State<…>`.
fn is_extractor(ty: &Type) -> bool {
    let Type::Path(path) = ungrouped(ty) else { return false };
    path.path.segments.last().is_some_and(|last| {
        last.ident == "JobContext"
            || (last.ident == "State" && matches!(last.arguments, PathArguments::AngleBracketed(_)))
    })
}

/// Returns the name of `ty`, to suggest it as the job in an error message. Returns `None` for `JobContext`,
/// `State<…>` and non-path types such as tuples.
fn job_type_name(ty: &Type) -> Option<String> {
    match ungrouped(ty) {
        Type::Path(path) if !is_extractor(ty) => Some(path.to_token_stream().to_string().replace(' ', "")),
        _ => None,
    }
}

/// Strips parentheses and the invisible groups of `macro_rules!` fragments.
fn ungrouped(mut ty: &Type) -> &Type {
    loop {
        ty = match ty {
            Type::Group(group) => &group.elem,
            Type::Paren(paren) => &paren.elem,
            _ => return ty,
        };
    }
}
