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
);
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
INSERT INTO queuey_cursors VALUES ('01a2f50d-7d7c-7066-a520-ee6eb7be91ff', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50d-7dd9-75e8-aaa8-f64cec13d9d9', 'office.task', '', 'running', '{"job_id":"405c74a7-c9c6-527e-a22c-54fe3303df5b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631826,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-7dd9-75e8-aaa8-f64cec13d9d9"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407631841, 1799494031842, 1799494031842, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50d-7dee-726a-8690-1c26f6e0ab76', 'office.task', '', 'failed', '{"job_id":"84a323fc-5863-5ced-9555-f8b365f47aab","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631851,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-7dee-726a-8690-1c26f6e0ab76"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"217dd589-fb19-5641-95f9-d807885f7ad2","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631851,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-7dee-726a-8690-1c26f6e0ab76"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407631863, 1799494031864, 9223372036854775807, 1800012432915);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407633945, -1, -1, 1799407633945, 1807183633945, '=', '00000000-0000-4000-8000-000000000001', '', 1799407633945, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7d76-70d0-94d1-58238fcb0b90', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407662674, 1, 2, 1799407632813, 1800012432814, '=', '', '', 1799407631735, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7d7c-7066-a520-ee6eb7be91ff', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407632845,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407698846, 1, 2, 1799407632845, 1807183631745, '=', '', '', 1799407631745, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7d9b-73d1-9dcd-924a5fdf40d8', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407698814, 1, 2, 1799407632813, 1807183631777, '=', '', '', 1799407631777, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7daa-7587-83df-81cf067fc2fa', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407663679, 1, 2, 1799407633678, 1807183631788, '=', '', '', 1799407631788, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7db1-72bc-bcc4-5898978734a9', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407632813,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407632813, 1800012432814, '=', '', '', 1799407631799, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7dbd-7080-af72-f4b72d5d9b78', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407631808, -1, -1, 1799407631808, 1807183631808, '=', '', '["urgent"]', 1799407631808, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7dd9-75e8-aaa8-f64da7e31598', '01a2f50d-7dd9-75e8-aaa8-f64cec13d9d9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407662674, -1, -1, 1799407632845, 9223372036854775807, '=', '', '', 1799407631836, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7dd9-75e8-aaa8-f64e0bd089b8', '01a2f50d-7dd9-75e8-aaa8-f64cec13d9d9', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407632813,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407698814, -1, -1, 1799407632813, 9223372036854775807, '=', '', '', 1799407631836, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7df4-74ae-86c5-108dc51133d4', '01a2f50d-7dee-726a-8690-1c26f6e0ab76', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407632813,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407632813, 9223372036854775807, '=', '', '', 1799407631861, 1799407632673, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7e09-7781-a08f-8bcaada5c137', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407631881, -1, -1, 1799407631881, 1807183631881, '=', '', '', 1799407631881, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7e18-7230-aa22-0b910ddd15c1', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407662846, -1, -1, 1799407632845, 1807183631900, '=', '', '', 1799407631900, 1799407632845, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7e1d-72bc-bdd6-8087fce9dcbe', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407631909, -1, -1, 1799407631909, 1807183631909, '=', '', '', 1799407631909, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-7e2d-767c-b527-1af26a9a2f05', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407633928,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407633928, 1800012433929, '=', '', '', 1799407631924, 0, '', '');
INSERT INTO queuey_jobs VALUES ('24b0d9ec-fc46-5598-b466-483d57c292f1', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407634082, -1, -1, 1799407634082, 1807183634068, '=', '24b0d9ec-fc46-5598-b466-483d57c292f1', '', 1799407634068, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('5d8c3604-e25f-50fd-ac2d-e651ff4b7217', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407633064, -1, -1, 1799407633064, 1807183633048, '=', '5d8c3604-e25f-50fd-ac2d-e651ff4b7217', '', 1799407633048, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('c4ce68de-0e8b-5c9f-91b3-c04debcd9a83', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407632057, -1, -1, 1799407632057, 1807183632052, '=', 'c4ce68de-0e8b-5c9f-91b3-c04debcd9a83', '', 1799407632052, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('f97feb75-1360-55fd-87e2-f7286d505b5f', '01a2f50d-7dd9-75e8-aaa8-f64cec13d9d9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407662846, -1, -1, 1799407632870, 9223372036854775807, '=', 'f97feb75-1360-55fd-87e2-f7286d505b5f', '', 1799407632710, 1799407632845, '', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-7e18-7230-aa22-0b910ddd15c1:1:1799407632852:1799407662853:0:0 ', 1799407662759);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407692759);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407692104);
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-8600-77b2-a2c4-5309ed298993', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '01a2f50d-8600-77b2-a2c4-530883b08f22', '00000000-0000-4000-8000-000000000001', 1800098833921, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:40d0748f-c3f1-58e0-9d83-e6245a051b4b', '01a2f50d-8112-725f-ac31-afdee9e6cc1b', '01a2f50d-7d72-721d-9ed4-20ab95878c14', 1799407662666, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:125cfd87-3356-5e01-a401-6fd57cc0e29a', '01a2f50d-81ea-777e-864c-abd9d462165c', '217dd589-fb19-5641-95f9-d807885f7ad2', 1800012432914, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:21079e91-fb75-5736-b4d4-cfb51526a5c7', '01a2f50d-8111-75d3-9aba-6d159c255aeb', '01a2f50d-7d6c-76ee-9326-afd473f170e9', 1800012432696, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:dc1c2704-108e-59c5-8f79-24ce61fa1c6b', '01a2f50d-8631-7170-b541-01e890a3156b', '01a2f50d-8623-765e-a4b9-b15e818f1466', 1800012434037, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:cc66f402-8de0-5555-bdb5-e7b728ee5861', '01a2f50d-815d-737c-ad69-fad0d90abdb4', '01a2f50d-7d71-7368-8284-d567d536c140', 1800012432736, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:5c443b9d-f45e-50b7-b7cd-8a199f3750ce', '01a2f50d-8140-724b-b148-f94186f9b80d', '01a2f50d-7dd9-75e8-aaa8-f64da7e31598', 1801999632710, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af51923737b3eb7aab58e9', '01a2f50d-74f9-7526-aae2-576315f53ba0', '00000000-0000-0000-0000-000000000000', 1799407659563, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:63d53245-0379-58ef-bccf-108cc7800c61', '01a2f50d-8605-71e1-b424-966df3934352', '00000000-0000-4000-8000-000000000001', 1800098831920, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-8624-703d-8b0e-f9b174e0fcd1', '01a2f50d-8623-765e-a4b9-b15e818f1466', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-8639-7550-9ed9-03b5b7ba0492', '01a2f50d-8630-71dd-a39b-1319de791ada', 1799494099983, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-8624-703d-8b0e-f9b0fc24381a', '01a2f50d-8623-765e-a4b9-b15e818f1466', 1799494033957, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-863e-761b-aa23-24b9f7773ced', '01a2f50d-8630-71dd-a39b-1319de791ada', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50d-865d-7776-a54b-81ded66bbd32', '01a2f50d-865a-7580-9a0c-c6039865eceb', 1799580434015, '', 'office.task', 'office.work', 'task debounced', 1799407700015, 1799494034015, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '01a2f50d-8609-7772-807c-e8d05526f6e5', '00000000-0000-4000-8000-000000000001', 1799494033930, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407633929, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-8653-706e-a33d-a427a58f5708', '01a2f50d-8653-706e-a33d-a4256f8a9516', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-865f-71ee-a947-0653a2fa688f', '01a2f50d-865a-7580-9a0c-c6039865eceb', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50d-8653-706e-a33d-a426df864a0a', '01a2f50d-8653-706e-a33d-a4256f8a9516', 1799494100004, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-860c-76ec-9a9c-be44c9b06a90', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50d-7e09-7781-a08f-8bcaada5c137","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631882,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (16, 6380560476912322559, 0, '{"job_id":"01a2f50d-7e1d-72bc-bdd6-8087fce9dcbe","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631902,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (18, 7574141514587277311, 0, '{"job_id":"c4ce68de-0e8b-5c9f-91b3-c04debcd9a83","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407632006,"deferrals":0,"priority":0,"due_at_ms":1799407632000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (21, 7574141514587277311, 0, '{"job_id":"5d8c3604-e25f-50fd-ac2d-e651ff4b7217","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407633002,"deferrals":0,"priority":0,"due_at_ms":1799407633000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (23, 1799407666954, 0, '{"job_id":"01a2f50d-8621-7290-ba30-88e980048ff0","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407633954,"deferrals":0,"priority":0,"due_at_ms":1799407666954,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (24, 1799407699955, 0, '{"job_id":"01a2f50d-8622-769d-abfe-a0cf2f7b9e76","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407633955,"deferrals":0,"priority":0,"due_at_ms":1799407699955,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (25, 1799407699955, 0, '{"job_id":"01a2f50d-8622-769d-abfe-a0d095f98491","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407633955,"deferrals":0,"priority":0,"due_at_ms":1799407699955,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 1799407700002, 0, '{"job_id":"01a2f50d-8630-71dd-a39b-1319de791ada","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407633969,"deferrals":0,"priority":0,"due_at_ms":1799407699969,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (28, 1799407700004, 0, '{"job_id":"01a2f50d-8653-706e-a33d-a4256f8a9516","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634004,"deferrals":0,"priority":0,"due_at_ms":1799407700004,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 1799407700026, 0, '{"job_id":"01a2f50d-865a-7580-9a0c-c6039865eceb","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634011,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (30, 7574141514587277311, 0, '{"job_id":"24b0d9ec-fc46-5598-b466-483d57c292f1","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634002,"deferrals":0,"priority":0,"due_at_ms":1799407634000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8619-4000-8000-000000000001', 0, 1801999633945);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407633921, 1802086033953);
INSERT INTO queuey_tags VALUES ('01a2f50d-7dbd-7080-af72-f4b72d5d9b78', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-7dbd-7080-af72-f4b72d5d9b78', 1799407631806, 1801999631808);
INSERT INTO queuey_tags VALUES ('24b0d9ec-fc46-5598-b466-483d57c292f1', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8694-5598-b466-483d57c292f1', 0, 1801999634068);
INSERT INTO queuey_tags VALUES ('5d8c3604-e25f-50fd-ac2d-e651ff4b7217', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8298-50fd-ac2d-e651ff4b7217', 0, 1801999633048);
INSERT INTO queuey_tags VALUES ('c4ce68de-0e8b-5c9f-91b3-c04debcd9a83', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-7eb4-5c9f-91b3-c04debcd9a83', 0, 1801999632052);
INSERT INTO queuey_tags VALUES ('f97feb75-1360-55fd-87e2-f7286d505b5f', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8146-55fd-87e2-f7286d505b5f', 0, 1801999632710);
