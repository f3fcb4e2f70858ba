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
CREATE TABLE queuey_leaders (
    name text primary key,
    relay text not null,
    has_broker integer not null,
    hears_commits integer not null,
    expires_at integer not null,
    delayed_rows text not null
);
INSERT INTO queuey_cursors VALUES ('01a2f50e-6159-7196-b829-c84c83666b2d', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50e-61bc-73ae-aea9-aea742fc63c2', 'office.task', '', 'running', '{"job_id":"ee5f29fc-1254-5f2a-839b-cd66c1c31920","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407690172,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-61bc-73ae-aea9-aea742fc63c2"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407690177, 1799494090178, 1799494090178, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50e-61c2-7575-a63e-828212d743ab', 'office.task', '', 'failed', '{"job_id":"2160c1cc-ed3e-5224-8f3d-abfaaaae76b3","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407690179,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-61c2-7575-a63e-828212d743ab"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"393bac41-93da-53c4-bfac-5c244ccd71c7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407690179,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-61c2-7575-a63e-828212d743ab"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407690181, 1799494090182, 9223372036854775807, 1800012490431);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407691499, -1, -1, 1799407691499, 1807183691499, '=', '00000000-0000-4000-8000-000000000001', '', 1799407691499, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-6152-7314-b68e-02652d8d2e4a', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407720198, 1, 2, 1799407690217, 1800012490218, '=', '', '', 1799407690067, 1799407690197, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-6159-7196-b829-c84c83666b2d', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407690217,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407756218, 1, 2, 1799407690217, 1807183690076, '=', '', '', 1799407690076, 1799407690197, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-617d-77cc-a053-493af99235b4', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407756218, 1, 2, 1799407690217, 1807183690119, '=', '', '', 1799407690119, 1799407690197, '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61ae-74af-b9e3-bd6d1cd1b411', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407721212, 1, 2, 1799407691211, 1807183690160, '=', '', '', 1799407690160, 1799407690295, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61b5-7070-90f5-030c3db8a39a', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407690326,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407690326, 1800012490327, '=', '', '', 1799407690165, 1799407690295, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61b7-71f5-a395-2457f53b3354', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407690168, -1, -1, 1799407690168, 1807183690168, '=', '', '["urgent"]', 1799407690168, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61c0-7386-8484-969bbeb74674', '01a2f50e-61bc-73ae-aea9-aea742fc63c2', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407720296, -1, -1, 1799407690326, 9223372036854775807, '=', '', '', 1799407690176, 1799407690295, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61c0-7386-8484-969c2090493e', '01a2f50e-61bc-73ae-aea9-aea742fc63c2', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407690326,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407756327, -1, -1, 1799407690326, 9223372036854775807, '=', '', '', 1799407690176, 1799407690295, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61c3-7510-b46f-64af9e1a8956', '01a2f50e-61c2-7575-a63e-828212d743ab', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407690326,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407690326, 9223372036854775807, '=', '', '', 1799407690180, 1799407690295, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-61f6-76d4-9905-6ee4fb1ff3b2', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407690241, -1, -1, 1799407690241, 1807183690241, '=', '', '', 1799407690241, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-621d-74cd-8abb-e13d2f5c5cfc', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407720458, -1, -1, 1799407690457, 1807183690273, '=', '', '', 1799407690273, 1799407690457, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-6228-7080-8464-8508fce85f78', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407690284, -1, -1, 1799407690284, 1807183690284, '=', '', '', 1799407690284, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-622d-7754-8596-c8bd534e68c8', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407691493,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407691493, 1800012491494, '=', '', '', 1799407690286, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-6272-72d5-8c5f-b48b7c0916cb', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407690474,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407756475, 1, 2, 1799407690474, 1807183690360, '=', '', '', 1799407690360, 1799407690457, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-66ec-7684-8827-45642528aaf7', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407757501, -1, -1, 1799407691510, 1807183757501, '=', '', '', 1799407691510, 0, '', '');
INSERT INTO queuey_jobs VALUES ('02d0f1cc-cc17-5208-a69d-feced90708dd', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407691032, -1, -1, 1799407691032, 1807183691031, '=', '02d0f1cc-cc17-5208-a69d-feced90708dd', '', 1799407691031, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('0d7c9e3c-4793-597b-9a79-d156764cdd54', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407692051,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407692051, 1800012492052, '=', '0d7c9e3c-4793-597b-9a79-d156764cdd54', '', 1799407692024, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('2b5cc6e1-260c-5b59-929f-91cfc12d5800', '01a2f50e-61bc-73ae-aea9-aea742fc63c2', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407720370, -1, -1, 1799407690395, 9223372036854775807, '=', '2b5cc6e1-260c-5b59-929f-91cfc12d5800', '', 1799407690309, 1799407690369, '', '');
INSERT INTO queuey_jobs VALUES ('35c37423-54c8-5622-8052-feebc3af31a3', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407693041,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407693041, 1800012493042, '=', '35c37423-54c8-5622-8052-feebc3af31a3', '', 1799407693029, 0, '7574141514587275264', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50e-621d-74cd-8abb-e13d2f5c5cfc:1:1799407690457:1799407720458:0:0 ', 1799407705457);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407750382);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407751041);
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50e-66de-730d-bf21-fd114130dc0c', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50e-66de-830d-bf21-fd0f5b1f3d62', '00000000-0000-4000-8000-000000000001', 1800098891487, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:28005bf2-ca85-58a2-be17-b56da23612b0', '01a2f50e-61cf-7120-9d91-a24a07eca6aa', '01a2f50e-6151-7709-82e3-c2dc834d22f4', 1799407720214, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:2311bd16-3cf6-5f1c-98d4-b77a8be6aa25', '01a2f50e-6b6e-721b-bc5b-8e58f270b81b', '01a2f50e-6b53-72b4-a7b9-23ebbb831ef1', 1800012492670, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:65590d91-4d9d-5852-bd3b-a588567890f0', '01a2f50e-615e-75b0-a54c-85a8f801622a', '01a2f50e-6148-7763-afec-2bb7f2a464ee', 1800012490138, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:9e5fbf76-42fe-56bd-8bfc-aa8decba214e', '01a2f50e-627f-71dd-b39a-a4bc52544585', '393bac41-93da-53c4-bfac-5c244ccd71c7', 1800012490423, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:acc23248-5184-5f23-b7b8-7bd39baf61aa', '0000f50e-61e3-8616-b579-f134c86bfccc', '01a2f50e-614d-7515-a677-e2c10f18107a', 1800012490212, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-6740-825d-b22e-2f54340bb24e', '01a2f50e-6705-7194-a511-0130553e9ad4', 1799407757590, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:81f30770-7a42-5d0a-a40b-8d9f11bb498d', '01a2f50e-6243-742c-92cb-c96d7e3be114', '01a2f50e-61c0-7386-8484-969bbeb74674', 1801999690309, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50e-66f1-70dd-ac2d-32b98cfdecd6', '01a2f50e-66ec-7684-8827-45642528aaf7', 1800098957510, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:99ba54a9-ff8e-58e0-8661-11b3cc57b864', '01a2f50e-66f5-767b-9017-f2973bef95cd', '01a2f50e-66ec-7684-8827-45642528aaf7', 1800098957510, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192f5dd678fb4905892', '01a2f50e-58b3-71f4-8d26-f8e49441158e', '00000000-0000-0000-0000-000000000000', 1799407717860, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:99ba54a9-ff8e-58e0-8661-11b3cc57b864', '01a2f50e-66f5-767b-9017-f2981f219f41', '01a2f50e-66ec-7684-8827-45642528aaf7', 1800098957510, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:cf945022-73ff-5571-803d-83bbddcad808', '01a2f50e-66e5-77c4-985e-1ac472275353', '00000000-0000-4000-8000-000000000001', 1800098890288, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50e-651e-7291-b4aa-b55c9c3fe69c', '02d0f1cc-cc17-5208-a69d-feced90708dd', 1799494091039, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-694b-74ac-b394-c65c84052782', '01a2f50e-694b-74ac-b394-c65b384569cf', 1799407758108, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-6b59-722c-a7d7-cb9e5c5bd309', '01a2f50e-6b53-72b4-a7b9-23ebbb831ef1', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-6b5d-80e8-9833-e74c6156f6b8', '01a2f50e-6b5d-70e8-9833-e74928409acc', 1799494158638, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-6b58-800c-b888-4c58bb362fae', '01a2f50e-6b53-72b4-a7b9-23ebbb831ef1', 1799494092633, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-6b5d-70e8-9833-e74ed895971d', '01a2f50e-6b5d-70e8-9833-e74928409acc', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50e-66f0-84d4-ba57-32cbcc180469', '01a2f50e-66ec-7684-8827-45642528aaf7', 1799494157506, '', 'office.import', 'office.work', 'price', 1799407757506, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-6b69-8085-becc-7f5f6bc3600c', '01a2f50e-6b69-7085-becc-7f5c892224a6', 1799580492650, '', 'office.task', 'office.work', 'task debounced', 1799407758650, 1799494092650, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50e-66e9-841e-8511-1b115dbbf87e', '00000000-0000-4000-8000-000000000001', 1799494091498, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407691497, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-6b5f-7568-9455-8bf2eb13f1b8', '01a2f50e-6b5e-72af-b1e2-9f15c2c7861f', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-6b6c-77a6-b49d-07e5512c1031', '01a2f50e-6b69-7085-becc-7f5c892224a6', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-6b5f-8568-9455-8bf050724cab', '01a2f50e-6b5e-72af-b1e2-9f15c2c7861f', 1799494158640, '', 'office.task', 'office.work', 'task until its start', 1799407758640, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50e-66e9-741e-8511-1b135401b23c', '01a2f50e-622d-7754-8596-c8bd534e68c8', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50e-66f1-70dd-ac2d-32b8cf562952', '01a2f50e-6272-72d5-8c5f-b48b7c0916cb', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50e-692e-756e-8e81-8569a66196a6', '01a2f50e-6705-7194-a511-0130553e9ad4', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50e-61f6-76d4-9905-6ee4fb1ff3b2","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407690231,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (16, 6380560476912322559, 0, '{"job_id":"01a2f50e-6228-7080-8464-8508fce85f78","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407690281,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (21, 7574141514587277311, 0, '{"job_id":"02d0f1cc-cc17-5208-a69d-feced90708dd","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407691002,"deferrals":0,"priority":0,"due_at_ms":1799407691000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (23, 1799407757510, 0, '{"job_id":"01a2f50e-66ec-7684-8827-45642528aaf7","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407691501,"deferrals":0,"priority":0,"due_at_ms":1799407757501,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (26, 1799407758108, 0, '{"job_id":"01a2f50e-694b-74ac-b394-c65b384569cf","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407692078,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 1799407725611, 0, '{"job_id":"01a2f50e-6b42-7310-b89c-67e3a5afdc6e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407692611,"deferrals":0,"priority":0,"due_at_ms":1799407725611,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (28, 1799407758613, 0, '{"job_id":"01a2f50e-6b43-7765-9153-c5e501085f3d","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407692612,"deferrals":0,"priority":0,"due_at_ms":1799407758612,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 1799407758621, 0, '{"job_id":"01a2f50e-6b4b-779f-a612-4ea76908631a","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407692620,"deferrals":0,"priority":0,"due_at_ms":1799407758620,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (31, 1799407758639, 0, '{"job_id":"01a2f50e-6b5d-70e8-9833-e74928409acc","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407692638,"deferrals":0,"priority":0,"due_at_ms":1799407758638,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (32, 1799407758640, 0, '{"job_id":"01a2f50e-6b5e-72af-b1e2-9f15c2c7861f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407692639,"deferrals":0,"priority":0,"due_at_ms":1799407758639,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (33, 1799407758654, 0, '{"job_id":"01a2f50e-6b69-7085-becc-7f5c892224a6","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407692650,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_schema VALUES (5);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-66eb-4000-8000-000000000001', 0, 1801999691499);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407691487, 1802086091500);
INSERT INTO queuey_tags VALUES ('01a2f50e-61b7-71f5-a395-2457f53b3354', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50e-61b7-71f5-a395-2457f53b3354', 1799407690168, 1801999690168);
INSERT INTO queuey_tags VALUES ('02d0f1cc-cc17-5208-a69d-feced90708dd', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-6517-5208-a69d-feced90708dd', 0, 1801999691031);
INSERT INTO queuey_tags VALUES ('0d7c9e3c-4793-597b-9a79-d156764cdd54', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-68f8-597b-9a79-d156764cdd54', 0, 1801999692024);
INSERT INTO queuey_tags VALUES ('2b5cc6e1-260c-5b59-929f-91cfc12d5800', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-6245-5b59-929f-91cfc12d5800', 0, 1801999690309);
INSERT INTO queuey_tags VALUES ('35c37423-54c8-5622-8052-feebc3af31a3', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-6ce5-5622-8052-feebc3af31a3', 0, 1801999693029);
