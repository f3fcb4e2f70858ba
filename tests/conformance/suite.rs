//! All cases that every backend must pass.

/// Calls the macro `$run` with all cases, grouped by file.
///
/// `scripts/test` repeats the `fast` files on quorum queues. `scripts/test --all` adds the `slow` files.
macro_rules! suite {
    ($run:ident) => {
        $run! {
            backend::order fast {
                deliveries_come_in_the_order_of_publishing,
                higher_priorities_come_first,
                a_priority_above_the_maximum_counts_as_the_maximum,
                a_queue_without_priorities_ignores_them,
                no_more_than_the_prefetch_is_unsettled,
                two_consumers_share_a_queue,
                shard_counts_are_listed_in_the_order_of_their_first_declaration,
                a_shard_puts_returned_jobs_behind_those_returned_earlier,
            }
            backend::shards slow {
                a_due_job_enters_only_the_shards_of_the_last_declare,
                a_scheduled_run_with_a_key_goes_straight_to_its_shard,
                a_replay_never_enters_former_shards,
                a_replay_goes_to_a_queue_whose_workers_have_no_shards,
            }
            backend::delays fast {
                a_delayed_job_is_never_early_and_joins_the_back,
                a_deferred_job_comes_back_ahead_of_the_backlog,
                a_long_delay_does_not_block_shorter_ones,
                a_deferral_of_zero_waits_and_a_delay_of_zero_does_not,
                a_delay_past_the_ceiling_is_refused,
                a_delay_on_an_undeclared_queue_is_refused,
            }
            backend::settling fast {
                ack_and_discard_end_a_job,
                a_retry_comes_back_as_the_next_attempt,
                a_deferral_keeps_the_attempt,
                a_dead_letter_is_kept_with_its_reason,
                redeliver_comes_next_whatever_its_priority,
                rejoin_queues_behind_ready_jobs,
                requeue_keeps_the_position_and_sets_redelivered,
                a_dropped_delivery_is_requeued,
                a_stream_that_is_dropped_leaves_its_deliveries_alive,
                a_settlement_that_can_never_succeed_gives_the_delivery_back,
                successors_stay_on_the_queue_they_were_consumed_from,
                unknown_fields_and_every_digit_survive_all_hops,
                a_quorum_queue_counts_its_deliveries,
                a_delivery_past_the_ack_timeout_is_lost_and_redelivered_uncounted,
                expired_jobs_are_dropped_or_kept,
            }
            backend::errors fast {
                a_missing_queue_is_unroutable,
                an_undeclared_queue_cannot_be_consumed,
                bad_queues_are_refused_before_anything_is_made,
                a_queue_with_other_arguments_is_a_mismatch,
                declaring_again_changes_nothing,
                a_message_too_large_is_refused_and_its_neighbours_are_not,
                a_long_correlation_id_is_refused,
                an_invalid_envelope_is_refused_on_publish,
                an_invalid_envelope_from_another_client_can_be_settled,
                publish_many_returns_a_result_per_job,
                malformed_bodies_are_dead_lettered,
                a_closed_backend_refuses_everything_and_ends_its_streams,
                health_lists_the_consumed_queues,
            }
            backend::dead_letters fast {
                a_dead_letter_scan_is_read_only_and_exclusive,
                replay_moves_only_matching_dead_letters,
                replay_skips_and_reports_malformed_messages,
                replay_to_a_missing_queue_keeps_the_dead_letters,
                replay_resets_the_age_of_a_job,
                export_and_import_preserve_every_byte,
            }
            cases::attempts fast {
                attempts_are_numbered_without_gaps_up_to_the_maximum,
                deferrals_never_change_the_attempt,
                the_highest_policy_wins_and_the_handler_sees_it,
                a_job_past_its_maximum_age_is_dead_lettered,
                a_job_that_defers_too_often_is_dead_lettered,
            }
            cases::observing fast {
                each_delivery_is_observed_once_with_its_outcome,
                aborted_and_requeued_deliveries_are_observed,
            }
            cases::batches slow {
                a_batch_starts_when_it_is_full_or_due,
                each_job_of_a_batch_has_its_own_outcome,
                a_batch_stays_together_after_one_crash_and_runs_one_by_one_after_two,
                a_shutdown_and_a_pause_return_a_filling_batch_for_the_next_batch,
            }
            cases::panics fast {
                a_panic_is_a_failed_attempt,
                a_panic_in_a_layer_or_a_hook_stops_nothing,
            }
            cases::timeouts fast {
                a_timeout_is_a_failed_attempt,
                timeout_precedence_is_handler_then_job_then_worker,
            }
            cases::start_order slow {
                a_returning_deferral_overtakes_all_but_the_prefetched,
                an_urgent_job_passes_due_deferrals_that_keep_their_priority,
                the_backlog_drains_beside_jobs_that_defer_for_ever,
                jobs_start_in_the_order_each_producer_enqueued_them,
                a_retry_keeps_the_priority_of_its_enqueue,
            }
            cases::expiry fast {
                only_a_job_that_never_started_expires,
                a_stop_keeps_the_expiry_of_each_unstarted_job,
                a_lock_has_one_holder_until_it_is_dropped,
                a_run_is_skipped_while_an_earlier_run_is_running,
            }
            cases::order_keys slow {
                keys_run_side_by_side_and_each_key_in_order,
                a_waiting_key_blocks_no_other_until_it_fills_the_prefetch,
                later_jobs_overtake_a_waiting_job_if_allowed,
                a_handover_keeps_attempts_and_due_times,
                a_deferral_may_outlast_the_ack_timeout,
                a_new_worker_gets_a_share_although_keys_wait,
                pauses_keep_the_order_and_repeat_no_job,
                a_delayed_job_joins_its_key_while_no_worker_runs,
                jobs_with_equal_delays_keep_their_order_with_two_workers,
                replayed_delayed_and_keyless_jobs_reach_the_shards,
                new_shards_start_when_the_former_shards_are_empty,
                a_job_that_no_shard_accepts_passes_the_dead_letter_hook,
                a_key_without_shards_and_a_long_retry_are_refused,
            }
            cases::shard_handovers slow {
                different_prefetches_keep_the_order,
                a_job_past_the_ack_timeout_leaves_the_other_keys_in_order,
                a_shard_that_passes_through_idle_consumers_counts_no_redelivery,
                a_new_worker_stops_no_key_while_long_jobs_run,
                health_reports_a_key_that_fills_the_prefetch,
                health_reports_long_jobs_that_block_one_of_two_shards,
                a_job_without_a_handler_passes_to_a_worker_with_one,
                a_job_that_waits_in_a_former_shard_stops_only_its_key,
                a_queue_without_shards_finishes_its_former_shards,
                a_job_of_another_producer_gets_the_key_of_its_payload,
                a_return_to_an_earlier_number_of_shards_keeps_the_order,
                health_reports_jobs_that_wait_for_other_shards,
                batches_of_ordered_jobs_stay_whole_after_a_crash,
                the_jobs_of_one_key_wait_for_their_batches_together,
            }
            cases::rates slow {
                workers_share_the_rate_of_a_queue,
                a_key_at_its_rate_spends_nothing_and_lets_other_keys_pass,
                the_rate_of_a_job_holds_through_a_restart_of_all_workers,
            }
            cases::cancel slow {
                a_later_worker_discards_jobs_by_id_and_tag,
                running_jobs_stop_and_prefetched_jobs_never_start,
                a_job_that_would_outlast_its_cancellation_is_refused,
                cancelled_jobs_use_none_of_the_rate,
                a_batch_runs_without_its_cancelled_jobs,
                a_chain_ends_at_its_cancelled_job,
                the_asker_learns_of_a_cancellation,
                a_cancelled_retry_frees_its_order_key,
            }
            cases::deploys fast {
                a_job_that_cannot_move_to_its_new_queue_holds_up_no_other_job,
                a_job_this_worker_does_not_know_is_kept,
                a_payload_of_another_release_runs_or_is_kept_undamaged,
                renaming_a_queue_loses_no_jobs,
                an_old_queue_declared_later_is_drained,
            }
            cases::chains fast {
                a_chain_runs_in_order_with_fixed_ids_and_changes,
                a_replay_continues_a_chain_and_a_discard_ends_it,
                the_delay_of_a_chained_job_counts_from_the_previous_job,
                an_invalid_chain_is_refused_as_a_whole,
            }
            cases::questions slow {
                a_thousand_askers_each_get_their_own_answer,
                the_asker_learns_why_there_is_no_answer,
                late_questions_never_run_and_late_answers_are_counted,
            }
            cases::redelivery fast {
                a_redelivery_is_counted_on_the_message_before_it_runs,
                a_poison_job_is_dead_lettered_at_its_redelivery_limit,
                a_limit_of_zero_makes_no_copies,
                a_job_is_isolated_from_half_its_redelivery_limit,
                a_requeued_job_keeps_its_counters,
                an_impossible_deferral_becomes_a_dead_letter,
            }
            cases::shutdown fast {
                an_idle_worker_stops_at_once,
                an_endless_job_is_aborted_at_the_shutdown_timeout,
                shutdown_finishes_running_jobs_and_requeues_the_rest,
                a_failure_during_shutdown_is_requeued_without_using_an_attempt,
                a_stop_works_at_any_time_and_from_anywhere,
                dropping_the_run_future_requeues_all_deliveries,
                a_worker_whose_backend_closes_ends_with_an_error,
                a_worker_that_stops_before_it_runs_closes_its_backend_too,
                dropping_the_run_future_signals_cancellation_to_spawned_tasks,
            }
        }
    };
}
