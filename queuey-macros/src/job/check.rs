//! Validation of job types and their keys.

use syn::{Data, ext::IdentExt};

use crate::{
    errors::Errors,
    key_fields::KeyFields,
    keys::{Key, reject_inner_attributes},
};

use super::{bindings, parse::Job};

impl Job<'_> {
    /// Reports every rule that the job breaks.
    pub(super) fn check(&self, errors: &mut Errors) {
        self.check_item(errors);
        // A misplaced attribute may contain the queue, so don't also report the queue as missing.
        if !reject_inner_attributes(self.item, "job", errors) {
            self.check_queue(errors);
        }
        self.check_name(errors);
        self.check_aliases(errors);
        self.check_field("key", &self.key, errors);
        self.check_field("rate_by", &self.rate_by, errors);
        if self.rate.is_absent() && !self.unknown.may_be_misspelled("rate") {
            errors.push_if(self.rate_by.span_if(|_| true), "`rate_by` needs a rate: add `rate = \"10/m\"`");
        }
        self.check_field("breaker_by", &self.breaker_by, errors);
        self.check_concurrency(errors);
        self.check_signal(errors);
        self.check_unique(errors);
        errors.push_if(
            self.priority.span_if(|priority| priority.is_above(0) && !self.key.is_absent()),
            "a job with `key` runs in its order: leave out `priority`",
        );
        self.check_bindings(errors);
        for schedule in &self.schedules {
            schedule.check(errors);
        }
        if let Some(retry) = self.retry.given() {
            retry.value.check(retry.key, errors);
        }
    }

    /// Rejects unions, lifetimes and generic parameters.
    fn check_item(&self, errors: &mut Errors) {
        if let Data::Union(data) = &self.item.data {
            errors.push_at(data.union_token.span, "a job must be a struct or an enum");
        }
        let params = &self.item.generics.params;
        if self.item.generics.lifetimes().next().is_some() {
            errors.push_spanned(
                params,
                "a job must have no lifetimes, because it outlives its message: use owned types",
            );
        } else if !params.is_empty() {
            errors.push_spanned(
                params,
                "a job must have no generic parameters, because its name identifies exactly one type",
            );
        }
    }

    /// Reports the keys that need `concurrency`, and those that conflict with it.
    fn check_concurrency(&self, errors: &mut Errors) {
        self.check_field("concurrency_by", &self.concurrency_by, errors);
        if self.concurrency.is_absent() {
            if !self.unknown.may_be_misspelled("concurrency") {
                let span = self.concurrency_by.key_span().or(self.concurrency_group.key_span());
                errors.push_if(span, "this key needs a limit: add `concurrency = 2`");
            }
            return;
        }
        errors.push_if(
            self.key.key_span(),
            "a job with `concurrency` has no order: leave out `key`, or `concurrency`, because an order key already \
             runs one job at a time",
        );
        errors.push_if(
            self.tracked.span_if(|is_tracked| !is_tracked),
            "a job with `concurrency` is always tracked: leave out `tracked`",
        );
        if self.concurrency_group.is_absent() && !self.unknown.may_be_misspelled("concurrency_group") {
            errors.push_if(
                self.aliases.key_span(),
                "the keys of `concurrency` are stored under the job's name, so a renamed job needs a fixed name for \
                 them: add `concurrency_group = \"…\"`, with the name under which it first had its limit",
            );
        }
    }

    /// Reports the keys that conflict with `signal`.
    fn check_signal(&self, errors: &mut Errors) {
        if self.signal.is_absent() {
            return;
        }
        errors.push_if(
            self.key.key_span(),
            "a job that waits for a `signal` would lose its place in the order: leave out `key`",
        );
        errors.push_if(
            self.tracked.span_if(|is_tracked| !is_tracked),
            "a job with `signal` is always tracked: leave out `tracked`",
        );
    }

    /// Reports the key that needs `unique`, and the ways to enqueue that can't take a unique key.
    fn check_unique(&self, errors: &mut Errors) {
        self.check_field("unique_by", &self.unique_by, errors);
        if self.unique.is_absent() && !self.has_call_option && !self.unknown.may_be_misspelled("unique") {
            errors.push_if(self.unique_by.key_span(), "`unique_by` needs a rule: add `unique`");
        }
        if !self.schedules.is_empty() {
            errors.push_if(
                self.unique.key_span(),
                "a schedule takes no unique key: keep all runs apart with `concurrency = 1` and `overlap = false`, or schedule \
                 another job that enqueues this one",
            );
        }
        if !self.bindings.is_empty() {
            errors.push_if(
                self.unique.key_span(),
                "an event takes no unique key: give `on(…)` a job of its own, which enqueues this one",
            );
        }
    }

    /// Reports the mistakes in `on(…)`, and the keys that conflict with it.
    fn check_bindings(&self, errors: &mut Errors) {
        if self.bindings.is_empty() {
            return;
        }
        bindings::check(&self.bindings, errors);
        for on in &self.bindings {
            self.check_field("id", &on.id, errors);
        }
        errors.push_if(
            self.answer.key_span(),
            "the publisher of an event waits for no answer: leave out `answer`, or give `on(…)` a job of its own",
        );
    }

    /// Reports the mistakes in a list of queues, or a missing `queue` key unless it may have been misspelled.
    fn check_queue(&self, errors: &mut Errors) {
        if let Some(queues) = self.queue.value() {
            queues.check(&self.item.ident, errors);
            if queues.has_several() {
                errors.push_if(
                    self.rate.key_span(),
                    "each listed queue would allow the whole `rate`: give each queue its own `rate`, or use one queue",
                );
            }
        } else if self.queue.is_absent() && !self.unknown.may_be_misspelled("queue") {
            let ident = &self.item.ident;
            let name = self.item.ident.unraw();
            errors.push_at(
                ident.span(),
                format!("job `{name}` has no queue: add `#[job(queue = AppQueues::Emails)]`"),
            );
        }
    }

    /// Rejects a key that names no field of a struct.
    fn check_field(&self, name: &str, key: &Key<KeyFields>, errors: &mut Errors) {
        let Some(key) = key.given() else { return };
        let Data::Struct(data) = &self.item.data else {
            return errors.push_at(
                key.span,
                format!("`{name}` needs a struct: wrap the enum, or implement `Job` by hand"),
            );
        };
        for (field, span) in key.value.iter() {
            if data.fields.members().all(|own| own != *field) {
                errors.push_at(*span, format!("`{name}`: `{}` has no such field", self.item.ident.unraw()));
            }
        }
    }

    /// Rejects an alias that is no valid name, or that the job already has.
    fn check_aliases(&self, errors: &mut Errors) {
        let aliases = self.aliases.value().map_or(&[][..], Vec::as_slice);
        for (index, (alias, span)) in aliases.iter().enumerate() {
            if alias.trim().is_empty() || alias.chars().any(char::is_control) {
                errors.push_at(
                    *span,
                    "`alias` is blank or has a control character: give the job's former name",
                );
            } else if self.name.value() == Some(alias) {
                errors.push_at(*span, "`alias` equals `name`: give the job's former name, or leave it out");
            } else if aliases[..index].iter().any(|(earlier, _)| earlier == alias) {
                errors.push_at(*span, "`alias`: this name is listed twice: give it once");
            }
        }
    }

    /// Rejects a `name` that is blank or contains a control character.
    fn check_name(&self, errors: &mut Errors) {
        let Some(name) = self.name.given() else { return };
        if name.value.trim().is_empty() {
            errors.push_at(name.span, "`name` is blank: give the job a name, such as \"mails.send\"");
        } else if let Some(found) = name.value.chars().find(|c| c.is_control()) {
            errors.push_at(name.span, format!("`name` has the control character {found:?}"));
        }
    }
}
