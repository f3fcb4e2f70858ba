CREATE TABLE queuey_outbox (
    -- Without autoincrement, a relay could delete a new row that reuses the id of a published row.
    id integer primary key autoincrement,
    due_at integer,
    tries integer not null default 0,
    envelope text not null,
    error text
, scope text not null default '');
CREATE INDEX queuey_outbox_due on queuey_outbox (due_at);
CREATE TABLE queuey_once (
    name text primary key,
    token text not null,
    job_id text not null,
    expires_at integer not null
, scope text not null default '', job_type text, queues text, key_text text, due_at integer, latest_at integer, key_mode text) without rowid;
CREATE INDEX queuey_once_expiry on queuey_once (expires_at);
CREATE TABLE queuey_schema (version integer primary key);
CREATE INDEX queuey_once_holder on queuey_once (job_id) where key_mode is not null;
CREATE TABLE queuey_jobs (
    id text primary key,
    group_id text not null,
    job_type text not null,
    queue text not null,
    state text not null,
    errors text not null,
    answer text not null,
    run integer not null,
    attempt integer not null,
    replays integer not null,
    cancelling integer not null,
    due_at integer not null,
    done integer not null,
    total integer not null,
    updated_at integer not null,
    expires_at integer not null
, owner text not null default '', job_id text not null default '', tags text not null default '', enqueued_at integer not null default 0, started_at integer not null default 0, limit_id text not null default '', successor text not null default '');
CREATE INDEX queuey_jobs_expiry on queuey_jobs (expires_at);
CREATE INDEX queuey_jobs_group on queuey_jobs (group_id, id);
CREATE TABLE queuey_groups (
    id text primary key,
    name text not null,
    scope text not null,
    state text not null,
    on_success text not null,
    on_failure text not null,
    on_end text not null,
    fired integer not null,
    total integer not null,
    waiting integer not null,
    running integer not null,
    retrying integer not null,
    succeeded integer not null,
    dead integer not null,
    discarded integer not null,
    cancelled integer not null,
    created_at integer not null,
    deadline_at integer not null,
    check_at integer not null,
    expires_at integer not null
);
CREATE INDEX queuey_groups_check on queuey_groups (check_at);
CREATE INDEX queuey_groups_expiry on queuey_groups (expires_at);
CREATE TABLE queuey_cursors (
    id text primary key,
    run integer not null,
    saved text not null
);
CREATE TABLE queuey_limits (
    id text primary key,
    scope text not null,
    queue_set text not null,
    name text not null,
    key_text text not null,
    job_limit integer not null,
    own_limit integer not null,
    held_lines text not null,
    patience integer not null,
    places text not null,
    check_at integer not null
, paused_until integer not null default 0, pause_reason text not null default '');
CREATE INDEX queuey_limits_check on queuey_limits (check_at);
CREATE TABLE queuey_tags (
    tagged text not null,
    tag text not null,
    place text not null,
    tagged_at integer not null,
    check_at integer not null,
    primary key (tagged, tag)
) without rowid;
CREATE INDEX queuey_tags_place on queuey_tags (tag, place);
CREATE INDEX queuey_tags_check on queuey_tags (check_at);
CREATE TABLE queuey_leaders (
    name text primary key,
    relay text not null,
    has_broker integer not null,
    hears_commits integer not null,
    expires_at integer not null,
    delayed_rows text not null
);
CREATE TABLE queuey_signals (
    id text primary key,
    job_id text not null,
    owners text not null,
    name text not null,
    outcome text not null,
    sent_value text not null,
    sent_at integer not null,
    deadline integer not null,
    outbox_row integer not null,
    check_at integer not null
);
CREATE INDEX queuey_signals_job on queuey_signals (job_id);
CREATE INDEX queuey_signals_check on queuey_signals (check_at);
INSERT INTO queuey_cursors VALUES ('01a2ff22-1557-75b6-9f15-85d1c12ee269', 2, '');
INSERT INTO queuey_cursors VALUES ('01a2ff22-1559-75bd-b222-186e49056fc8', 2, '');
INSERT INTO queuey_cursors VALUES ('01a2ff22-178c-7045-b393-a9cb976d6503', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2ff22-179f-7052-bd0a-54b89bd5bb0e', 'office.task', '', 'running', '{"job_id":"2e38f6d9-9008-52ff-afc0-fa06e45f81a0","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754079,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff22-179f-7052-bd0a-54b89bd5bb0e"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}},"exact_fields":true}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799576754080, 1799663154081, 1799663154081, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2ff22-17a5-75f2-9a1d-7095cac61867', 'office.task', '', 'failed', '{"job_id":"cb81e65e-ab9b-578f-a6c7-ba537cc14e3a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754082,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff22-17a5-75f2-9a1d-7095cac61867"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}},"exact_fields":true}', '{"job_id":"6897569c-7299-5d9c-a93f-084099985fe3","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754082,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff22-17a5-75f2-9a1d-7095cac61867"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}},"exact_fields":true}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799576754086, 1799663154087, 9223372036854775807, 1800181554474);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799576756583, -1, -1, 1799576756583, 1807352756583, '=', '00000000-0000-4000-8000-000000000001', '', 1799576756583, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-1557-75b6-9f15-85d1c12ee269', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576755564,"message":"as planned"}]', '', 2, 1, 0, 0, 1799576821565, -1, -1, 1799576755564, 1807352753496, '=', '', '', 1799576753496, 1799576755553, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-1559-75bd-b222-186e49056fc8', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576753609,"message":"as planned"}]', '', 2, 1, 0, 0, 1799576819610, -1, -1, 1799576753609, 1807352753497, '=', '', '', 1799576753497, 1799576753593, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-15a5-7649-9941-e329cf232b8e', '', 'office.refund', 'office.work', 'cancelled', '[{"attempt":1,"at_ms":1799576753665,"message":"the job was cancelled"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799576753702, 1800181553703, '=', '', '', 1799576753575, 1799576753604, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-175f-76b4-8f0e-803e00b33ce4', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576754210,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576820211, -1, -1, 1799576754210, 1807352754018, '=', '', '', 1799576754018, 1799576754106, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-1787-7415-9463-488f3b71ce1b', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799576784177, 1, 2, 1799576754210, 1800181554211, '=', '', '', 1799576754057, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-178c-7045-b393-a9cb976d6503', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576754210,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576820211, 1, 2, 1799576754210, 1807352754061, '=', '', '', 1799576754061, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-178e-75f4-b4e1-a4e09b869f81', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576820211, 1, 2, 1799576754210, 1807352754062, '=', '', '', 1799576754062, 1799576754176, '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2ff22-178f-71ef-807b-0137a6e80e19', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799576785030, 1, 2, 1799576755029, 1807352754064, '=', '', '', 1799576754064, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-1790-71c9-b189-4523e6821fa8', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576754210,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799576754210, 1800181554211, '=', '', '', 1799576754067, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-1796-719c-bdb9-8e0a43487acb', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799576754074, -1, -1, 1799576754074, 1807352754074, '=', '', '["urgent"]', 1799576754074, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-179f-7052-bd0a-54b9ef62bda4', '01a2ff22-179f-7052-bd0a-54b89bd5bb0e', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799576784177, -1, -1, 1799576754245, 9223372036854775807, '=', '', '', 1799576754079, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-179f-7052-bd0a-54bacac5519c', '01a2ff22-179f-7052-bd0a-54b89bd5bb0e', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576754210,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576820211, -1, -1, 1799576754210, 9223372036854775807, '=', '', '', 1799576754079, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-17a5-75f2-9a1d-7096a5e0c620', '01a2ff22-17a5-75f2-9a1d-7095cac61867', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576754210,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799576754210, 9223372036854775807, '=', '', '', 1799576754086, 1799576754176, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-17ac-7491-931b-34dc6bb0ebd7', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576754096, -1, -1, 1799576754096, 1807352754096, '=', '', '', 1799576754096, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-17b5-7647-8833-692e01d790b9', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799576784269, -1, -1, 1799576754268, 1807352754102, '=', '', '', 1799576754102, 1799576754268, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-17bd-766f-9767-7d484531ad96', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576754109, -1, -1, 1799576754109, 1807352754109, '=', '', '', 1799576754109, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-17c1-714c-94e4-3b6774b390d1', '', 'office.export', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576754330, -1, -1, 1799576754330, 1807352754114, '=', '', '', 1799576754114, 1799576754268, '9162248710062161920', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2ff22-18d7-7606-b3dd-f820a2572617', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576754392, -1, -1, 1799576754392, 1807352754392, '=', '', '', 1799576754392, 0, '9162248710062161920', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-18e6-75a6-8b7d-c6aaac914b8d', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799576756576,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576756576, 1800181556577, '=', '', '', 1799576754414, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-18f0-7396-a2b3-5fb490d139eb', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576754506,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576820507, 1, 2, 1799576754506, 1807352754418, '=', '', '', 1799576754418, 1799576754491, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-216a-771b-8320-51c622f3067f', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576822587, -1, -1, 1799576756588, 1807352822587, '=', '', '', 1799576756588, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff22-25cf-7484-a187-4bfb24738ab6', '', 'office.refund', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799663157747, -1, -1, 1799576757746, 1807352757713, '=', '', '', 1799576757713, 1799576757729, '', '"it waits for the signal `approval`"');
INSERT INTO queuey_jobs VALUES ('01a2ff22-25f7-7680-855c-78422f03653f', '', 'office.refund', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576823773, -1, -1, 1799576757772, 1807352757751, '=', '', '', 1799576757751, 1799576757765, '', '"it waits for the signal `approval`"');
INSERT INTO queuey_jobs VALUES ('01a2ff22-2616-76d8-b733-3fdc52c4b90a', '', 'office.refund', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576823784, -1, -1, 1799576757783, 1807352823784, '=', '', '', 1799576757783, 0, '', '');
INSERT INTO queuey_jobs VALUES ('0db7edbd-57b9-5fe6-ad45-380845cac57a', '01a2ff22-179f-7052-bd0a-54b89bd5bb0e', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799576784297, -1, -1, 1799576754301, 9223372036854775807, '=', '0db7edbd-57b9-5fe6-ad45-380845cac57a', '', 1799576754206, 1799576754296, '', '');
INSERT INTO queuey_jobs VALUES ('3dc680e1-7c8b-5fd5-8928-cae38663ce67', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576756053,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576756053, 1800181556054, '=', '3dc680e1-7c8b-5fd5-8928-cae38663ce67', '', 1799576756031, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('4926488f-1e1e-5940-bee7-7f8472251397', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576758047,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576758047, 1800181558048, '=', '4926488f-1e1e-5940-bee7-7f8472251397', '', 1799576758033, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('51252ca1-fcf1-57d3-8098-56b78812337c', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576757037,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576757037, 1800181557038, '=', '51252ca1-fcf1-57d3-8098-56b78812337c', '', 1799576757029, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('9389a1b5-afb8-549b-b5a1-31d86a412d7a', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576755058,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576755058, 1800181555059, '=', '9389a1b5-afb8-549b-b5a1-31d86a412d7a', '', 1799576755038, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('b6e86c49-bed7-5379-99e5-04f2c0888585', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576754044, -1, -1, 1799576754044, 1807352754043, '=', 'b6e86c49-bed7-5379-99e5-04f2c0888585', '', 1799576754043, 0, '7574141514587275264', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2ff22-17b5-7647-8833-692e01d790b9:1:1799576754269:1799576784270:0:0 ', 1799576769269, 0, '');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799576814136, 0, '');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799576814212, 0, '');
INSERT INTO queuey_limits VALUES ('9162248710062161920', '', 'office', 'office.export', 'refused', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799576769269, 1799663154285, '"as planned"');
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2ff22-215d-7565-989b-4395797cb69a', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000ff22-215d-8565-989b-43938931c1d9', '00000000-0000-4000-8000-000000000001', 1800267956574, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:4c3fdeed-1691-5098-a363-1d2c394209f2', '01a2ff22-17c5-7250-b4b8-0a2c004cf9b9', '01a2ff22-1773-7480-add9-8f84e8312c67', 1799576784398, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:58fa0cf6-1b25-58ad-9fdd-42c891194649', '01a2ff22-1863-769c-b12c-ecf664d2232e', '6897569c-7299-5d9c-a93f-084099985fe3', 1800181554461, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:9e067d98-8c98-536b-a637-33dadcbb18e7', '01a2ff22-1781-77e9-8c4a-5af7a2f72dd2', '01a2ff22-176f-777f-8713-7a1b3f2d3a4b', 1800181554398, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:baee6b41-9b18-5aad-9082-de8ef77001a9', '01a2ff22-25d4-7500-a292-b7df07b6f223', '01a2ff22-25b0-7756-9beb-6bb88b16618a', 1800181557733, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:7c0ef2c0-4fcd-599b-a18b-5505332eb2f0', '0000ff22-194e-80db-b99e-49f5ebae3ca8', '01a2ff22-1770-72fe-948f-e4895f6de5b5', 1834136754512, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:d4b937c5-86c2-5c5d-ab8f-bc4ec380e7c3', '0000ff22-1933-8432-b71c-74966a6d16bd', '01a2ff22-1784-712a-a75d-04d529d77518', 1834136754485, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff22-2197-810e-b497-08492d241405', '01a2ff22-216d-75ef-a85d-00bb8dd39167', 1799576822632, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:1a86cbd0-aaec-5455-81f8-86fce9d8b7cd', '01a2ff22-1819-77b3-a938-ab63d4d13837', '01a2ff22-179f-7052-bd0a-54b9ef62bda4', 1834136754206, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2ff22-216b-76da-9010-8ae71af5ac2a', '01a2ff22-216a-771b-8320-51c622f3067f', 1800268022588, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:0bf21a02-7e6e-5473-9d45-f50c58ada7ef', '01a2ff22-216b-76da-9010-8ae8a52a222a', '01a2ff22-216a-771b-8320-51c622f3067f', 1800268022588, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:broker', '00000000-0000-0000-0000-000000000000', '00000000-0000-0000-0000-000000000000', 4953176751322, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192d7b27647fe4b541c', '01a2ff22-0d03-7151-b7e0-1dde8793011a', '00000000-0000-0000-0000-000000000000', 1799576781364, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:0bf21a02-7e6e-5473-9d45-f50c58ada7ef', '01a2ff22-216b-76da-9010-8ae98588aca9', '01a2ff22-216a-771b-8320-51c622f3067f', 1800268022588, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:1a37abad-1f62-5f8e-beff-cde69226d652', '01a2ff22-215f-7167-89db-0d218e81c412', '00000000-0000-4000-8000-000000000001', 1800267954412, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2ff22-17d3-756b-b137-8e7c8fba79cc', 'b6e86c49-bed7-5379-99e5-04f2c0888585', 1799663154133, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff22-23b1-7704-a2cd-7b3f877c3b20', '01a2ff22-23b1-7704-a2cd-7b3eadd3b0de', 1799576823170, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2ff22-25b2-7525-8a7f-afb9ff1bbc6d', '01a2ff22-25b0-7756-9beb-6bb88b16618a', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000ff22-25b8-817c-83fe-12d60c243b51', '01a2ff22-25b7-7361-95b4-8689decef0a1', 1799663223690, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000ff22-25b0-8756-9beb-6bb939ced8c4', '01a2ff22-25b0-7756-9beb-6bb88b16618a', 1799663157682, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2ff22-25b9-733d-b65d-0a22d229cf57', '01a2ff22-25b7-7361-95b4-8689decef0a1', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000ff22-216a-871b-8320-51c7038fd5d7', '01a2ff22-216a-771b-8320-51c622f3067f', 1799663222587, '', 'office.import', 'office.work', 'price', 1799576822587, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000ff22-25cd-828d-9847-316eb85760fa', '01a2ff22-25cc-738d-97a3-37413b6bef24', 1799749557710, '', 'office.task', 'office.work', 'task debounced', 1799576823710, 1799663157710, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000ff22-2166-8659-919e-af442bcca8b0', '00000000-0000-4000-8000-000000000001', 1799663156583, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799576756582, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2ff22-25c1-769d-a075-d72af90f7da3', '01a2ff22-25be-77a8-bb26-ec125a9a99cf', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2ff22-25cd-728d-9847-317037e5e9eb', '01a2ff22-25cc-738d-97a3-37413b6bef24', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001ff22-25bf-8503-89a5-913f7ff547cc', '01a2ff22-25be-77a8-bb26-ec125a9a99cf', 1799663223696, '', 'office.task', 'office.work', 'task until its start', 1799576823696, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2ff22-2166-7659-919e-af46583adb96', '01a2ff22-18e6-75a6-8b7d-c6aaac914b8d', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2ff22-216a-771b-8320-51c95bc6c3f6', '01a2ff22-18f0-7396-a2b3-5fb490d139eb', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2ff22-2392-7101-88b4-886341fbe0a3', '01a2ff22-216d-75ef-a85d-00bb8dd39167', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (22, 6462115605337540607, 0, '{"job_id":"01a2ff22-17ac-7491-931b-34dc6bb0ebd7","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754093,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (24, 6380560476912322559, 0, '{"job_id":"01a2ff22-17bd-766f-9767-7d484531ad96","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754110,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 7574141514587277311, 0, '{"job_id":"b6e86c49-bed7-5379-99e5-04f2c0888585","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754003,"deferrals":0,"priority":0,"due_at_ms":1799576754000,"payload":null,"exact_fields":true,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 9162248710062163966, 0, '{"job_id":"01a2ff22-17c1-714c-94e4-3b6774b390d1","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754114,"deferrals":1,"priority":10,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export refused","plan":"Refused"},"customer":"refused"},"exact_fields":true,"deferral":{"attempt":1,"reason":"as planned"},"own_priority":0,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1,"admitted":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (30, 9162248710062163967, 0, '{"job_id":"01a2ff22-18d7-7606-b3dd-f820a2572617","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576754392,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind the pause","plan":"Held"},"customer":"refused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (34, 1799576822589, 0, '{"job_id":"01a2ff22-216a-771b-8320-51c622f3067f","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799576756587,"deferrals":0,"priority":0,"due_at_ms":1799576822587,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"exact_fields":true,"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (37, 1799576823170, 0, '{"job_id":"01a2ff22-23b1-7704-a2cd-7b3eadd3b0de","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799576757138,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (38, 1799576790667, 0, '{"job_id":"01a2ff22-25a1-76fb-aa96-17360e1b4a61","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757666,"deferrals":0,"priority":0,"due_at_ms":1799576790666,"payload":{"case":{"name":"task due","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (39, 1799576823673, 0, '{"job_id":"01a2ff22-25a7-7000-a4d0-cf66165ba723","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757672,"deferrals":0,"priority":0,"due_at_ms":1799576823672,"payload":{"case":{"name":"task delayed","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (40, 1799576823679, 0, '{"job_id":"01a2ff22-25ad-7502-a69a-054f0949d5a5","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799576757678,"deferrals":0,"priority":0,"due_at_ms":1799576823678,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (42, 1799576823690, 0, '{"job_id":"01a2ff22-25b7-7361-95b4-8689decef0a1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757688,"deferrals":0,"priority":0,"due_at_ms":1799576823688,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (43, 1799576823706, 0, '{"job_id":"01a2ff22-25be-77a8-bb26-ec125a9a99cf","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757695,"deferrals":0,"priority":0,"due_at_ms":1799576823695,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (44, 1799576823711, 0, '{"job_id":"01a2ff22-25cc-738d-97a3-37413b6bef24","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757709,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (46, 253370764800000, 0, '{"job_id":"01a2ff22-25cf-7484-a187-4bfb24738ab6","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757712,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund asleep","plan":"Asleep"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799663157747}}', NULL, '');
INSERT INTO queuey_outbox VALUES (48, 253370764800000, 0, '{"job_id":"01a2ff22-25f7-7680-855c-78422f03653f","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757752,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund until its deadline","plan":"TimingOut"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799576823772}}', NULL, '');
INSERT INTO queuey_outbox VALUES (49, 1799576823784, 0, '{"job_id":"01a2ff22-2616-76d8-b733-3fdc52c4b90a","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576757783,"deferrals":0,"priority":0,"due_at_ms":1799576823784,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund signalled","plan":"Signalled"}},"exact_fields":true,"tracked":true,"signals":true}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_schema VALUES (5);
INSERT INTO queuey_schema VALUES (6);
INSERT INTO queuey_signals VALUES ('01e115c8-c33b-5d75-a988-5baed6bc1612', '01a2ff22-25cf-7484-a187-4bfb24738ab6', 'f2ca0494-5301-5e12-b1bf-02c211ceba0d', '"approval"', 'open', '', 0, 1799663157747, 46, 1799663157747);
INSERT INTO queuey_signals VALUES ('3d82944f-635b-5347-83c9-81ab3257d3a2', '01a2ff22-1559-75bd-b222-186e49056fc8', '614405d3-c520-517f-a7d9-66b8223cd123', '"approval"', 'signal', '"frozen"', 1799576753566, 1799663153542, 4, 1799663153542);
INSERT INTO queuey_signals VALUES ('54c7c87b-b1a5-59b5-a045-0c8b81c49fd8', '00000000-0000-4000-8000-000000000002', 'd5bef65f-2e16-5df0-9171-f7e7ea3296ee', '"approval"', 'signal', '"frozen"', 1799576757787, 0, 0, 1800181557787);
INSERT INTO queuey_signals VALUES ('58d090ad-2537-5620-a039-988522b71c78', '01a2ff22-2616-76d8-b733-3fdc52c4b90a', 'a1b2a533-1ff1-5093-a45b-15ffb2d5751d', '"approval"', 'signal', '"frozen"', 1799576757786, 0, 0, 1800181557786);
INSERT INTO queuey_signals VALUES ('5b3351de-ca3d-5288-b1b4-f8c25d3218df', '01a2ff22-25f7-7680-855c-78422f03653f', 'a1ef8115-4ab1-5971-8334-979088d3ade4', '"approval"', 'open', '', 0, 1799576823772, 48, 1799576823772);
INSERT INTO queuey_signals VALUES ('9d99b4d5-8ca9-5c4d-ae99-5cf2492f4159', '01a2ff22-175f-76b4-8f0e-803e00b33ce4', '84cc06ff-ec70-5c9f-82b6-3bf2897e9943', '"approval"', 'unreadable', '"frozen"', 1799576754021, 0, 0, 1800181554021);
INSERT INTO queuey_signals VALUES ('a8c987c9-ef50-5e18-89a3-e513f55a71d3', '01a2ff22-1557-75b6-9f15-85d1c12ee269', '01f575a4-a48c-5585-90a5-d5273048a7b6', '"approval"', 'deadline', '', 0, 1799576754524, 0, 1800181555513);
INSERT INTO queuey_signals VALUES ('e3f531a4-56a3-5c8c-bf65-881e86f148d4', '01a2ff22-15a5-7649-9941-e329cf232b8e', '69dee455-8e4e-5c20-9f78-a2b31aaf722b', '"approval"', 'ended', '', 0, 1799663153626, 6, 1799663153626);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-2167-4000-8000-000000000001', 0, 1802168756583);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799576756573, 1802255156585);
INSERT INTO queuey_tags VALUES ('01a2ff22-1796-719c-bdb9-8e0a43487acb', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2ff22-1796-719c-bdb9-8e0a43487acb', 1799576754071, 1802168754074);
INSERT INTO queuey_tags VALUES ('0db7edbd-57b9-5fe6-ad45-380845cac57a', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-181e-5fe6-ad45-380845cac57a', 0, 1802168754206);
INSERT INTO queuey_tags VALUES ('3dc680e1-7c8b-5fd5-8928-cae38663ce67', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-1f3f-5fd5-8928-cae38663ce67', 0, 1802168756031);
INSERT INTO queuey_tags VALUES ('4926488f-1e1e-5940-bee7-7f8472251397', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-2711-5940-bee7-7f8472251397', 0, 1802168758033);
INSERT INTO queuey_tags VALUES ('51252ca1-fcf1-57d3-8098-56b78812337c', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-2325-57d3-8098-56b78812337c', 0, 1802168757029);
INSERT INTO queuey_tags VALUES ('9389a1b5-afb8-549b-b5a1-31d86a412d7a', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-1b5e-549b-b5a1-31d86a412d7a', 0, 1802168755038);
INSERT INTO queuey_tags VALUES ('b6e86c49-bed7-5379-99e5-04f2c0888585', '71756575-6579-8000-8000-00006a6f6273', '01a2ff22-177b-5379-99e5-04f2c0888585', 0, 1802168754043);
