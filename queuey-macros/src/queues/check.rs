//! Validation of queue sets and of the key combinations of each queue.

use queuey_syntax::queue::MAX_QUORUM_PRIORITY;
use quote::ToTokens;
use syn::{Data, Fields, ext::IdentExt};

use crate::{duration::Millis, errors::Errors, keys::reject_attribute};

use super::parse::{Queue, QueueSet};

/// AMQP's `x-message-ttl` has 32 bits.
const MAX_TTL: Millis = Millis(u32::MAX as u64);

impl QueueSet<'_> {
    /// Reports every rule that the set breaks.
    pub(super) fn check(&self, errors: &mut Errors) {
        self.check_item(errors);
        self.check_names(errors);
        for queue in &self.queues {
            queue.check_variant(errors);
            queue.check_kind(errors);
            queue.check_ttl(errors);
            let highest = self.highest_priority(queue);
            errors.push_if(
                queue.priority.span_if(|priority| priority.is_above(highest)),
                format!("`priority`: expected at most {highest}, the highest priority of this queue"),
            );
            if queue.rate.is_absent() && !queue.unknown.may_be_misspelled("rate") {
                errors.push_if(
                    queue.rate_over.span_if(|_| true),
                    "`rate_over` needs a rate: add `rate = \"100/s\"`",
                );
            }
            if queue.rate_over.is_absent() && !queue.unknown.may_be_misspelled("rate_over") {
                errors.push_if(
                    queue.rate.span_if(|_| true),
                    "`rate` needs its workers: add `rate_over = \"all workers\"` to share it, or `rate_over = \"each worker\"` to give each the whole rate",
                );
            }
            queue.check_shards(errors);
            queue.check_dead_letters(errors);
            if let Some(retry) = queue.retry.given() {
                retry.value.check(retry.key, errors);
            }
        }
    }

    /// Rejects a struct or union, and checks an enum with `check_enum`.
    fn check_item(&self, errors: &mut Errors) {
        let item = self.item;
        let keyword: &dyn ToTokens = match &item.data {
            Data::Struct(data) => &data.struct_token,
            Data::Union(data) => &data.union_token,
            Data::Enum(_) => return self.check_enum(errors),
        };
        errors.push_spanned(keyword, "a queue set must be an enum with a variant for each queue");
    }

    /// Rejects generic parameters, an empty enum, and `#[queue]` on the enum itself.
    fn check_enum(&self, errors: &mut Errors) {
        let item = self.item;
        if !item.generics.params.is_empty() {
            errors.push_spanned(
                &item.generics.params,
                "a queue set must have no generic parameters: its queues have fixed names",
            );
        }
        if self.queues.is_empty() {
            let name = item.ident.unraw();
            let message = format!(
                "`{name}` has no variants: a queue set needs one for each queue (`#[cfg]` may have removed all)"
            );
            errors.push_at(item.ident.span(), message);
        }
        let hint = "`#[queue(…)]` belongs on a variant; on the enum it is `#[queues(…)]`";
        reject_attribute(&item.attrs, "queue", hint, errors);
    }
}

impl Queue<'_> {
    /// Rejects fields and `#[queues]` on the variant.
    fn check_variant(&self, errors: &mut Errors) {
        let variant = self.variant;
        if !matches!(variant.fields, Fields::Unit) {
            let name = variant.ident.unraw();
            errors.push_spanned(
                &variant.fields,
                format!("a queue must be a variant without fields: write `{name}`"),
            );
        }
        let hint = "`#[queues(…)]` belongs on the enum; on a variant it is `#[queue(…)]`";
        reject_attribute(&variant.attrs, "queues", hint, errors);
    }

    /// Checks the keys that depend on the queue kind. Does nothing if `kind` is invalid or may be misspelled.
    fn check_kind(&self, errors: &mut Errors) {
        let is_default = self.kind.is_absent() && !self.unknown.may_be_misspelled("kind");
        let kind = if is_default { Some("quorum") } else { self.kind.value().copied() };
        if kind == Some("quorum") {
            self.check_quorum(errors);
        } else if kind == Some("classic") {
            let message = "`ack_timeout` is for quorum queues only: leave it out, or leave out `kind`";
            errors.push_if(self.ack_timeout.key_span(), message);
            errors.push_if(self.shards.key_span(), "`shards` is for quorum queues only: leave out `kind`");
            if self.shards.is_absent() {
                let former = self.drains_shards.key_span();
                errors.push_if(former, "`drains_shards` is for quorum queues only: leave out `kind`");
            }
        }
    }

    /// Rejects settings that quorum queues lack: non-durability, most priorities and unlimited redeliveries.
    fn check_quorum(&self, errors: &mut Errors) {
        // Without the key, the user may be unaware of the kind.
        let queue = if self.kind.is_absent() {
            "a queue without `kind` is a quorum queue, which"
        } else {
            "a quorum queue"
        };
        let transient = self.durable.span_if(|durable| !durable);
        errors.push_if(
            transient,
            format!("{queue} is always durable: leave `durable` out, or use `kind = \"classic\"`"),
        );
        if self.shards.is_absent() {
            let message = format!(
                "{queue} has a `max_priority` from 1 to {MAX_QUORUM_PRIORITY}: change it, or use `kind = \"classic\"`"
            );
            errors
                .push_if(self.max_priority.span_if(|max| !(1..=MAX_QUORUM_PRIORITY).contains(max)), message);
        } else {
            errors.push_if(
                self.max_priority.key_span(),
                "a queue with `shards` has no `max_priority`: leave it out",
            );
        }
        let unlimited = self.redelivery_limit.span_if(|limit| *limit == 0);
        errors.push_if(
            unlimited,
            format!(
                "{queue} needs a `redelivery_limit` of at least 1: change it, or use `kind = \"classic\"`"
            ),
        );
    }

    /// Rejects the keys that need `shards` or conflict with it.
    fn check_shards(&self, errors: &mut Errors) {
        if let Some(shards) = self.shards.value() {
            errors.push_if(
                self.message_ttl.key_span(),
                "a queue with `shards` has no `message_ttl`: leave it out",
            );
            let unchanged = self.drains_shards.span_if(|former| former == shards);
            errors.push_if(unchanged, "`drains_shards` equals `shards`: set it to the former number");
        } else if self.shards.is_absent() && !self.unknown.may_be_misspelled("shards") {
            let message = "this key is for ordered queues only: leave it out, or add `shards = 8`";
            errors.push_if(self.on_retry.key_span(), message);
        }
    }

    /// Rejects an exchange without its queue, and a routing key without its exchange.
    fn check_dead_letters(&self, errors: &mut Errors) {
        if self.dead_letter_queue.is_absent() && !self.unknown.may_be_misspelled("dead_letter_queue") {
            let message = "`dead_letter_exchange` needs the queue that it leads to, so that tools can read it: add `dead_letter_queue = \"…\"`";
            errors.push_if(self.dead_letter_exchange.key_span(), message);
        }
        if self.dead_letter_exchange.is_absent() && !self.unknown.may_be_misspelled("dead_letter_exchange") {
            let message = "`dead_letter_key` needs an exchange: add `dead_letter_exchange = \"…\"`";
            errors.push_if(self.dead_letter_key.key_span(), message);
        }
    }

    /// Rejects a `message_ttl` above `MAX_TTL`.
    fn check_ttl(&self, errors: &mut Errors) {
        if let Some(ttl) = self.message_ttl.given()
            && ttl.value > MAX_TTL
        {
            errors
                .push_at(ttl.span, format!("`message_ttl`: expected at most {MAX_TTL}, found {}", ttl.value));
        }
    }
}
