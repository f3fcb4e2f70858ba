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
);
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
INSERT INTO queuey_cursors VALUES ('01a2f50e-3668-7739-9565-5a5533ac0acf', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50e-36fb-71cf-b4f0-2d094fe72ec6', 'office.task', '', 'running', '{"job_id":"2ded84d0-27e2-53ec-9551-b00631fa2027","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679224,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-36fb-71cf-b4f0-2d094fe72ec6"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 0, 3, 0, 0, 1, 2, 0, 0, 0, 1799407679242, 1799494079243, 1799494079243, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50e-3719-7456-9dd3-9f2cdfc1c031', 'office.task', '', 'failed', '{"job_id":"7ad9932a-fb25-5c9b-baab-95b2612bbcf7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679250,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-3719-7456-9dd3-9f2cdfc1c031"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"98cf3324-35f3-5acb-9b37-2186c7057a72","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679250,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-3719-7456-9dd3-9f2cdfc1c031"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 6, 1, 0, 0, 0, 0, 1, 0, 0, 1799407679268, 1799494079269, 9223372036854775807, 1800012479981);
INSERT INTO queuey_jobs VALUES ('01a2f50e-3656-7793-a5b4-e8d054ad5005', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407709926, 1, 2, 1799407679973, 1800012479974);
INSERT INTO queuey_jobs VALUES ('01a2f50e-3668-7739-9565-5a5533ac0acf', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407680031,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407746032, 1, 2, 1799407680031, 1807183679088);
INSERT INTO queuey_jobs VALUES ('01a2f50e-369e-7773-bc58-7d3ce933aeaf', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407745974, 1, 2, 1799407679973, 1807183679139);
INSERT INTO queuey_jobs VALUES ('01a2f50e-36ac-76ef-9d56-637424a4695d', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407710924, 1, 2, 1799407680923, 1807183679152);
INSERT INTO queuey_jobs VALUES ('01a2f50e-36be-774e-b57b-e4bcf074cac1', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407679973,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407709926, 1, 2, 1799407679973, 1800012479974);
INSERT INTO queuey_jobs VALUES ('01a2f50e-36ed-73a5-b665-111bc8a8f762', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407679216, -1, -1, 1799407679216, 1807183679216);
INSERT INTO queuey_jobs VALUES ('01a2f50e-3701-74fa-9a81-d9ef3ad05447', '01a2f50e-36fb-71cf-b4f0-2d094fe72ec6', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407709926, -1, -1, 1799407680031, 9223372036854775807);
INSERT INTO queuey_jobs VALUES ('01a2f50e-3701-74fa-9a81-d9f08d51d99d', '01a2f50e-36fb-71cf-b4f0-2d094fe72ec6', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407679973,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407745974, -1, -1, 1799407679973, 9223372036854775807);
INSERT INTO queuey_jobs VALUES ('01a2f50e-371d-73a9-a8fa-3f81dfa68022', '01a2f50e-3719-7456-9dd3-9f2cdfc1c031', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407679973,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407709926, -1, -1, 1799407679973, 9223372036854775807);
INSERT INTO queuey_jobs VALUES ('6cada1fb-3be8-5beb-a743-26fffaba309e', '01a2f50e-36fb-71cf-b4f0-2d094fe72ec6', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407710986, -1, -1, 1799407681028, 9223372036854775807);
INSERT INTO queuey_once VALUES ('claim:9d826b7f-48ae-5b9a-8808-53c0a0c26bce', '01a2f50e-39a1-708f-9f0e-5cbc98a8259a', '01a2f50e-363d-76ad-9149-78a82a420615', 1799407709906, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:652281eb-ba37-5525-a7fb-907e57965b83', '01a2f50e-3dd2-7183-889d-eda927fe7e26', '98cf3324-35f3-5acb-9b37-2186c7057a72', 1800012481006, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:85242de9-6601-5f94-9f2d-5ae24a48d1fd', '01a2f50e-39c5-756f-89e8-cc40cb7b5968', '01a2f50e-3629-762c-9acd-352fd0a82138', 1800012479967, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:9a6bb3cd-1492-5280-a9a7-6824dc0c806a', '01a2f50e-39fa-752d-ada7-13ffb68a3ebc', '01a2f50e-3745-7156-88bb-346ffaa44a22', 1800012480023, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:1fd35a05-2198-545d-ac86-2b2e2cde6f64', '01a2f50e-39ba-74f0-97e2-21aca1b0e581', '01a2f50e-3630-7370-a036-e303ac83b838', 1800012479941, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192936c2efb5d335d93', '01a2f50e-2d4e-7187-a00c-91236009f373', '00000000-0000-0000-0000-000000000000', 1799407706761, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-374a-750f-97da-48e94ab50cf1', '01a2f50e-3745-7156-88bb-346ffaa44a22', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50e-3757-7389-8f57-281d5ee7e448', '01a2f50e-374f-7095-a812-04d9dc9f47ff', 1799494145320, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50e-3749-77b4-8b95-40024b71a038', '01a2f50e-3745-7156-88bb-346ffaa44a22', 1799494079306, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-375c-71b2-a66c-f87d8ed3153d', '01a2f50e-374f-7095-a812-04d9dc9f47ff', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50e-37a1-732e-8827-182fce72ad24', '01a2f50e-379c-74cb-be58-ba432031dbed', 1799580479407, '', 'office.task', 'office.work', 'task debounced', 1799407745407, 1799494079407, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-3785-7505-af68-dcd19bbd708c', '01a2f50e-3773-7279-9d45-feb752b83529', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-37af-73ff-b5ca-17fafa924e23', '01a2f50e-379c-74cb-be58-ba432031dbed', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50e-3780-721d-b6e0-d13298ac6f0a', '01a2f50e-3773-7279-9d45-feb752b83529', 1799494145364, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO queuey_outbox VALUES (14, 1799407712279, 0, '{"job_id":"01a2f50e-372e-77a5-ba4a-3f0e344d14ca","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679279,"deferrals":0,"priority":0,"due_at_ms":1799407712279,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (15, 1799407745287, 0, '{"job_id":"01a2f50e-3736-70bf-be47-4f6d6781a0e5","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679287,"deferrals":0,"priority":0,"due_at_ms":1799407745287,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (16, 1799407745298, 0, '{"job_id":"01a2f50e-373d-7231-be87-660d64168bd6","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407679294,"deferrals":0,"priority":0,"due_at_ms":1799407745294,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (18, 1799407745332, 0, '{"job_id":"01a2f50e-374f-7095-a812-04d9dc9f47ff","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679312,"deferrals":0,"priority":0,"due_at_ms":1799407745312,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (19, 1799407745380, 0, '{"job_id":"01a2f50e-3773-7279-9d45-feb752b83529","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679348,"deferrals":0,"priority":0,"due_at_ms":1799407745348,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (20, 1799407745408, 0, '{"job_id":"01a2f50e-379c-74cb-be58-ba432031dbed","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679389,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
