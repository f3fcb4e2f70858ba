alter table queuey_once add if not exists queue_set text not null default '';
