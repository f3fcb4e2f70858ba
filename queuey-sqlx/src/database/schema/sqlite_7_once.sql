alter table queuey_once add queue_set text not null default '';
