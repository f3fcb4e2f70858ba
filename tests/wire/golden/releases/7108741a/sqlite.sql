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
INSERT INTO queuey_cursors VALUES ('01a2f50d-f329-7410-842a-3b98d41eb9b1', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50d-f5bb-7378-bc0c-d8dd088101b9', 'office.task', '', 'running', '{"job_id":"cc3c5ea6-496a-5a4e-a995-b6dd8532e0e6","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662476,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-f5bb-7378-bc0c-d8dd088101b9"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407662553, 1799494062554, 1799494062554, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50d-f64f-77e1-bb2b-3b1f378d5b03', 'office.task', '', 'failed', '{"job_id":"7ad16df2-033b-5767-ac35-c5907f36ebf4","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662579,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-f64f-77e1-bb2b-3b1f378d5b03"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"49a3de44-6c9c-5a52-a45f-e01ec7580e12","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662579,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-f64f-77e1-bb2b-3b1f378d5b03"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407662734, 1799494062735, 9223372036854775807, 1800012463992);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407664975, -1, -1, 1799407664975, 1807183664975, '=', '00000000-0000-4000-8000-000000000001', '', 1799407664975, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f2e8-7633-b587-51dbbab95aa1', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407692192, 1, 2, 1799407662358, 1800012462359, '=', '', '', 1799407661817, 1799407662191, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f329-7410-842a-3b98d41eb9b1', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407662849,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407728850, 1, 2, 1799407662849, 1807183661874, '=', '', '', 1799407661874, 1799407662191, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f3a5-721d-a27a-cf777a6e7b18', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407728359, 1, 2, 1799407662358, 1807183661995, '=', '', '', 1799407661995, 1799407662191, '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f405-762a-8621-8fc0894a8601', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407693930, 1, 2, 1799407663929, 1807183662109, '=', '', '', 1799407662109, 1799407662585, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f4d5-7252-a2b7-0d30c2f6f231', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407662777,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407662777, 1800012462778, '=', '', '', 1799407662302, 1799407662747, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f54d-7658-83d4-c4bc448f7d12', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407662441, -1, -1, 1799407662441, 1807183662441, '=', '', '["urgent"]', 1799407662441, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f5be-7009-9789-9882ac4a43cd', '01a2f50d-f5bb-7378-bc0c-d8dd088101b9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407692921, -1, -1, 1799407663262, 9223372036854775807, '=', '', '', 1799407662536, 1799407662920, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f5be-7009-9789-9883a2de879f', '01a2f50d-f5bb-7378-bc0c-d8dd088101b9', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407663179,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407729180, -1, -1, 1799407663179, 9223372036854775807, '=', '', '', 1799407662536, 1799407662920, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f667-767a-81d3-37d0d40e5180', '01a2f50d-f64f-77e1-bb2b-3b1f378d5b03', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407663179,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407663179, 9223372036854775807, '=', '', '', 1799407662703, 1799407662920, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f728-74b3-9818-638c767d57ee', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407662895, -1, -1, 1799407662895, 1807183662895, '=', '', '', 1799407662895, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f76d-76ed-8c0a-2e127741337c', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407693739, -1, -1, 1799407663738, 1807183662978, '=', '', '', 1799407662978, 1799407663738, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f785-71ed-9adb-203e03f143d3', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407662982, -1, -1, 1799407662982, 1807183662982, '=', '', '', 1799407662982, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f78a-7379-9bd9-ad8db69f363e', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407664973,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407664973, 1800012464974, '=', '', '', 1799407662993, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-f7a0-76e5-9094-1fda13f14d53', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407663738,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407729739, 1, 2, 1799407663738, 1807183663018, '=', '', '', 1799407663018, 1799407663614, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-ff52-75ba-bdca-eb291cfddeb8', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407730979, -1, -1, 1799407664987, 1807183730979, '=', '', '', 1799407664987, 0, '', '');
INSERT INTO queuey_jobs VALUES ('2c232a99-2288-5d70-a6f0-c9335f3c2462', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407666096,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407666096, 1800012466097, '=', '2c232a99-2288-5d70-a6f0-c9335f3c2462', '', 1799407666045, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407667107, -1, -1, 1799407667107, 1807183667056, '=', '3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '', 1799407667056, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('5a979ba6-cb81-5c46-86e5-66aa01896196', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407664256,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407664256, 1800012464257, '=', '5a979ba6-cb81-5c46-86e5-66aa01896196', '', 1799407664146, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('7df11b89-c965-5df5-9baa-e4f25507e7c9', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407665076,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407665076, 1800012465077, '=', '7df11b89-c965-5df5-9baa-e4f25507e7c9', '', 1799407665043, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407662627, -1, -1, 1799407662627, 1807183662591, '=', '8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 1799407662591, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('b9d19804-32e4-5cb1-b225-3a11902e0463', '01a2f50d-f5bb-7378-bc0c-d8dd088101b9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407693615, -1, -1, 1799407663738, 9223372036854775807, '=', 'b9d19804-32e4-5cb1-b225-3a11902e0463', '', 1799407663141, 1799407663614, '', '');
INSERT INTO queuey_jobs VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407663416,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407663416, 1800012463417, '=', 'bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 1799407663268, 0, '7574141514587275264', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-f76d-76ed-8c0a-2e127741337c:1:1799407663745:1799407693746:0:0 ', 1799407678745);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407723449);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407722801);
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-ff48-7494-ad2f-61a13e68020d', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-ff44-8476-afec-f531bd98275a', '00000000-0000-4000-8000-000000000001', 1800098864966, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:414c575c-0b7e-5b10-9d8a-85b7e852638b', '01a2f50d-f41e-733f-a834-3d396066aae2', '01a2f50d-f2d0-76bf-ae75-34b53a1c3b05', 1799407693906, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:418c2b9b-71e1-5134-94bd-e309f457ffe3', '01a2f50d-f2f7-754c-9265-28c40df68b4e', '01a2f50d-f2a9-7248-a966-30a0c66f26e6', 1800012461890, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:7b415fba-2a50-51ff-aaf7-4174ed72bd49', '01a2f50e-0433-7278-8796-c41eb785d305', '01a2f50e-03e5-7518-9121-0280451434b7', 1800012466256, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:e4db6f7c-d635-542e-a513-d6aea13b8a75', '01a2f50d-f9a0-756f-8161-d3d2d27a22fc', '49a3de44-6c9c-5a52-a45f-e01ec7580e12', 1800012463978, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:0b206c96-547d-55fe-8e0b-df1180f0e9f7', '0000f50d-f326-8618-a43d-be94cefda6e2', '01a2f50d-f2c6-70eb-9360-7206e99e0015', 1800012461899, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-ffa2-8426-8411-feec51ff14e5', '01a2f50d-ff5e-70d6-97a0-ea8027eece90', 1799407731069, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:b68bd70f-4630-5f15-8d6f-eb4cbbc18534', '01a2f50d-f7fa-710a-9f5b-6afdd8690401', '01a2f50d-f5be-7009-9789-9882ac4a43cd', 1801999663127, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-ff54-720a-8926-7c8e5d0d4d08', '01a2f50d-ff52-75ba-bdca-eb291cfddeb8', 1800098930988, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:5a78aa75-7aed-5188-a272-316a84b561e9', '01a2f50d-ff5b-75bf-a7ab-8834b03df6de', '01a2f50d-ff52-75ba-bdca-eb291cfddeb8', 1800098930988, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af519266b6c62aa34d5424', '01a2f50d-e9f5-720f-bfec-a73c64b3853b', '00000000-0000-0000-0000-000000000000', 1799407689528, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:5a78aa75-7aed-5188-a272-316a84b561e9', '01a2f50d-ff5b-75bf-a7ab-8835deaeca6b', '01a2f50d-ff52-75ba-bdca-eb291cfddeb8', 1800098930988, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:61f2b92e-7243-5a05-8c97-a764868fa2c9', '01a2f50d-ff4d-71e4-9897-8fcdcb1a06a0', '00000000-0000-4000-8000-000000000001', 1800098862992, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-f6ad-771a-8faa-cb99c0c4a452', '8cec751e-ddc5-5d04-b9ae-45cd84613997', 1799494062770, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-01b6-720a-8cb0-07928af0c287', '01a2f50e-01b6-720a-8cb0-0791dbb264e9', 1799407731591, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-03f4-7172-9712-835cb04140a5', '01a2f50e-03e5-7518-9121-0280451434b7', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-03fb-84dd-ad2c-28af27c23258', '01a2f50e-03f9-7321-b465-b8f12ef59670', 1799494132173, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-03e9-8743-803b-544ab774be67', '01a2f50e-03e5-7518-9121-0280451434b7', 1799494066157, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-03fc-709b-b04b-0d94d3f13f63', '01a2f50e-03f9-7321-b465-b8f12ef59670', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-ff52-85ba-bdca-eb2bf9aca34a', '01a2f50d-ff52-75ba-bdca-eb291cfddeb8', 1799494130980, '', 'office.import', 'office.work', 'price', 1799407730980, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-040e-8028-80ee-6d8e36737319', '01a2f50e-040c-74f2-ad33-92ca9eb85414', 1799580466200, '', 'office.task', 'office.work', 'task debounced', 1799407732200, 1799494066200, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-ff4e-827c-ae33-6156f31de26f', '00000000-0000-4000-8000-000000000001', 1799494064975, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407664974, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-0404-71c0-a970-bc04268d379e', '01a2f50e-0403-7777-9b1f-89da1bad6d3e', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-0418-70e4-832f-8af51c6c921e', '01a2f50e-040c-74f2-ad33-92ca9eb85414', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-0404-81c0-a970-bc02a553f5dd', '01a2f50e-0403-7777-9b1f-89da1bad6d3e', 1799494132181, '', 'office.task', 'office.work', 'task until its start', 1799407732181, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-ff4e-727c-ae33-61584dec0037', '01a2f50d-f78a-7379-9bd9-ad8db69f363e', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-ff53-72c2-94db-41d9e54652c4', '01a2f50d-f7a0-76e5-9094-1fda13f14d53', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50e-018e-7348-8f35-3c21d2b73cf2', '01a2f50d-ff5e-70d6-97a0-ea8027eece90', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (14, 7574141514587277311, 0, '{"job_id":"8cec751e-ddc5-5d04-b9ae-45cd84613997","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662060,"deferrals":0,"priority":0,"due_at_ms":1799407662000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (15, 6462115605337540607, 0, '{"job_id":"01a2f50d-f728-74b3-9818-638c767d57ee","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662889,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (17, 6380560476912322559, 0, '{"job_id":"01a2f50d-f785-71ed-9adb-203e03f143d3","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407662982,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (23, 1799407730988, 0, '{"job_id":"01a2f50d-ff52-75ba-bdca-eb291cfddeb8","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407664979,"deferrals":0,"priority":0,"due_at_ms":1799407730979,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (26, 1799407731592, 0, '{"job_id":"01a2f50e-01b6-720a-8cb0-0791dbb264e9","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407665550,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 1799407699095, 0, '{"job_id":"01a2f50e-03aa-74fa-8cd6-ed9ffb090ff7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666091,"deferrals":0,"priority":0,"due_at_ms":1799407699091,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (28, 1799407732131, 0, '{"job_id":"01a2f50e-03cc-74ea-bfea-0a0772b6b028","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666125,"deferrals":0,"priority":0,"due_at_ms":1799407732125,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 1799407732144, 0, '{"job_id":"01a2f50e-03de-7483-826c-649c93672079","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407666143,"deferrals":0,"priority":0,"due_at_ms":1799407732143,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (31, 1799407732173, 0, '{"job_id":"01a2f50e-03f9-7321-b465-b8f12ef59670","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666170,"deferrals":0,"priority":0,"due_at_ms":1799407732170,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (32, 1799407732183, 0, '{"job_id":"01a2f50e-0403-7777-9b1f-89da1bad6d3e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666180,"deferrals":0,"priority":0,"due_at_ms":1799407732180,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (33, 1799407732201, 0, '{"job_id":"01a2f50e-040c-74f2-ad33-92ca9eb85414","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666189,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_schema VALUES (5);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-ff4f-4000-8000-000000000001', 0, 1801999664975);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407664965, 1802086064976);
INSERT INTO queuey_tags VALUES ('01a2f50d-f54d-7658-83d4-c4bc448f7d12', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-f54d-7658-83d4-c4bc448f7d12', 1799407662414, 1801999662441);
INSERT INTO queuey_tags VALUES ('2c232a99-2288-5d70-a6f0-c9335f3c2462', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-037d-5d70-a6f0-c9335f3c2462', 0, 1801999666045);
INSERT INTO queuey_tags VALUES ('3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-0770-5af3-b7a8-88d34b4d5723', 0, 1801999667056);
INSERT INTO queuey_tags VALUES ('5a979ba6-cb81-5c46-86e5-66aa01896196', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-fc12-5c46-86e5-66aa01896196', 0, 1801999664146);
INSERT INTO queuey_tags VALUES ('7df11b89-c965-5df5-9baa-e4f25507e7c9', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-ff93-5df5-9baa-e4f25507e7c9', 0, 1801999665043);
INSERT INTO queuey_tags VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f5ff-5d04-b9ae-45cd84613997', 0, 1801999662591);
INSERT INTO queuey_tags VALUES ('b9d19804-32e4-5cb1-b225-3a11902e0463', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f825-5cb1-b225-3a11902e0463', 0, 1801999663141);
INSERT INTO queuey_tags VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f8a4-5285-8a57-36c8535bfa94', 0, 1801999663268);
