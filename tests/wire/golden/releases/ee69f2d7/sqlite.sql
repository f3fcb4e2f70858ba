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
INSERT INTO queuey_cursors VALUES ('01a2f50d-85fe-777b-b335-2b6ac02e187b', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50d-86dc-7130-8808-00c435c8d082', 'office.task', '', 'running', '{"job_id":"bec01384-1ce5-5f46-ba3b-bab482ea5a9a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634042,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-86dc-7130-8808-00c435c8d082"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407634159, 1799494034160, 1799494034160, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50d-8706-700f-890b-48b98e97ba65', 'office.task', '', 'failed', '{"job_id":"358bdf1d-021b-5d47-a2c9-cad5383cac09","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634162,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-8706-700f-890b-48b98e97ba65"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"5fcf494b-491d-5ac6-99bf-cf0967ce0e7f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634162,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-8706-700f-890b-48b98e97ba65"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407634190, 1799494034191, 9223372036854775807, 1800012434827);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407635851, -1, -1, 1799407635851, 1807183635851, '=', '00000000-0000-4000-8000-000000000001', '', 1799407635851, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-85ed-77ab-9cf5-8271081a3ade', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407664166, 1, 2, 1799407634208, 1800012434209, '=', '', '', 1799407633903, 1799407634165, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-85fe-777b-b335-2b6ac02e187b', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407634342,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407700343, 1, 2, 1799407634342, 1807183633918, '=', '', '', 1799407633918, 1799407634165, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8601-7250-ab10-eb10b56a5b9b', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407700209, 1, 2, 1799407634208, 1807183633921, '=', '', '', 1799407633921, 1799407634165, '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50d-860c-77aa-b4bc-af2b15b03e1f', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407665683, 1, 2, 1799407635682, 1807183633936, '=', '', '', 1799407633936, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8638-748e-873b-91bb7e8ba567', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407634697,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407634697, 1800012434698, '=', '', '', 1799407633982, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8653-72a5-8e6e-8b4fbbf95c14', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407634010, -1, -1, 1799407634010, 1807183634010, '=', '', '["urgent"]', 1799407634010, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-86e0-7280-8309-be5ed800362d', '01a2f50d-86dc-7130-8808-00c435c8d082', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407664582, -1, -1, 1799407634778, 9223372036854775807, '=', '', '', 1799407634147, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-86e0-7280-8309-be5f34c680bc', '01a2f50d-86dc-7130-8808-00c435c8d082', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407634697,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407700698, -1, -1, 1799407634697, 9223372036854775807, '=', '', '', 1799407634147, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8707-77f1-8574-8f842eec3c9e', '01a2f50d-8706-700f-890b-48b98e97ba65', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407634697,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407634697, 9223372036854775807, '=', '', '', 1799407634189, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-872b-7624-9df0-03b17a4a2e73', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407634225, -1, -1, 1799407634225, 1807183634225, '=', '', '', 1799407634225, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-874a-766b-90ba-372958d9d29d', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407664779, -1, -1, 1799407634778, 1807183634254, '=', '', '', 1799407634254, 1799407634778, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8759-7383-823e-1adb50e8209e', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407634278, -1, -1, 1799407634278, 1807183634278, '=', '', '', 1799407634278, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8777-76b4-8ba5-d0eb2ab2a940', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407635839,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407635839, 1800012435840, '=', '', '', 1799407634328, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-87b4-7166-bd4b-5d85059bc476', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407634697,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407700698, 1, 2, 1799407634697, 1807183634386, '=', '', '', 1799407634386, 1799407634581, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407701853, -1, -1, 1799407635865, 1807183701853, '=', '', '', 1799407635865, 0, '', '');
INSERT INTO queuey_jobs VALUES ('140d2c75-b424-5e06-8464-48b0a7771ff7', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407635071,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407635071, 1800012435072, '=', '140d2c75-b424-5e06-8464-48b0a7771ff7', '', 1799407635033, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('24b0d9ec-fc46-5598-b466-483d57c292f1', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407634210, -1, -1, 1799407634210, 1807183634209, '=', '24b0d9ec-fc46-5598-b466-483d57c292f1', '', 1799407634209, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('580c48ae-d38b-5528-9639-3076d5147c89', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407636069,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407636069, 1800012436070, '=', '580c48ae-d38b-5528-9639-3076d5147c89', '', 1799407636040, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('766d244f-cb21-5c53-930e-21a33ac48681', '01a2f50d-86dc-7130-8808-00c435c8d082', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407664779, -1, -1, 1799407634801, 9223372036854775807, '=', '766d244f-cb21-5c53-930e-21a33ac48681', '', 1799407634611, 1799407634778, '', '');
INSERT INTO queuey_jobs VALUES ('81c1d475-84d1-5f65-b069-1647462ea2b0', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407637197,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407637197, 1800012437198, '=', '81c1d475-84d1-5f65-b069-1647462ea2b0', '', 1799407637104, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('9d08de09-c487-5de8-9104-782e1f355453', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407638051,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407638051, 1800012438052, '=', '9d08de09-c487-5de8-9104-782e1f355453', '', 1799407638032, 0, '7574141514587275264', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-874a-766b-90ba-372958d9d29d:1:1799407634779:1799407664780:0:0 ', 1799407649779);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407694653);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407694502);
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-8d7d-754d-8152-1643b04156a7', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-8d7d-854d-8152-16410bfc52c8', '00000000-0000-4000-8000-000000000001', 1800098835838, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:373743aa-35eb-5089-8e75-8f104db14ff5', '01a2f50d-85ea-761a-ad8e-e4bce817cdd3', '01a2f50d-85d0-76ac-98d4-42c10566b161', 1799407664050, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:13e7d617-ea0e-56e3-91cb-060443fc9b6c', '01a2f50d-85d5-7226-b8e3-a51b14bcd775', '01a2f50d-85ac-7444-9f5c-7d21661baa62', 1800012434050, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:38890081-c206-5641-8934-193c81d8c69e', '01a2f50d-923e-74e8-b07b-bcf0b0ca5dea', '01a2f50d-9215-770f-9dc9-41648070bfb9', 1800012437235, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:8ba3fd03-96e9-5b65-9fd3-70f7afb79e5a', '01a2f50d-8972-7744-bd1e-bbdc7c39e716', '5fcf494b-491d-5ac6-99bf-cf0967ce0e7f', 1800012434827, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:b8d17ccd-998e-56c6-b82a-12828b05a724', '0000f50d-8693-87a9-b9a1-6cd273b5035a', '01a2f50d-85b9-7003-b964-155cc7ea3854', 1800012434088, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-8de9-8197-b6a7-892c61423942', '01a2f50d-8d99-76d8-9bcb-db42c298d01f', 1799407701946, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:ec0cd8ee-4d06-516c-8c4e-a256d8486d61', '01a2f50d-88ab-735b-a1d9-13a32bbf27a6', '01a2f50d-86e0-7280-8309-be5ed800362d', 1801999634607, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-8d8f-70d1-bc00-d166a5ca0af4', '01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0', 1800098901865, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:8566b05c-385f-5422-9b6e-2e8434ac9bf2', '01a2f50d-8d98-70e5-a32a-11ddc51c2924', '01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0', 1800098901865, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af519248983b89224b5851', '01a2f50d-7cce-76dc-ab8e-cc5a32973038', '00000000-0000-0000-0000-000000000000', 1799407661581, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:71949e58-9016-506f-a391-3c80e2a9aa0c', '01a2f50d-8d7e-7585-8de4-86fae32cf786', '00000000-0000-4000-8000-000000000001', 1800098834301, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:8566b05c-385f-5422-9b6e-2e8434ac9bf2', '01a2f50d-8d98-70e5-a32a-11de577ecf12', '01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0', 1800098901866, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-8771-738a-81fe-2f2172d4de2d', '24b0d9ec-fc46-5598-b466-483d57c292f1', 1799494034291, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-8ffb-777a-9bc6-63024e39002b', '01a2f50d-8ffb-777a-9bc6-6301b265afb5', 1799407702477, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-9216-76f4-9e87-bdd9e79dacde', '01a2f50d-9215-770f-9dc9-41648070bfb9', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-9227-80fd-9315-ced61f83c5ed', '01a2f50d-9221-708f-9a5f-0b9fe7a2f632', 1799494103034, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-9215-870f-9dc9-4167ad2d9c9f', '01a2f50d-9215-770f-9dc9-41648070bfb9', 1799494037015, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-922a-73af-80a6-5091daebd1e1', '01a2f50d-9221-708f-9a5f-0b9fe7a2f632', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-8d8d-833a-8dd6-6c5e9d98af42', '01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0', 1799494101854, '', 'office.import', 'office.work', 'price', 1799407701854, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-9255-84c3-bd16-5864a9497a5b', '01a2f50d-9255-74c3-bd16-5861ebafbc92', 1799580437078, '', 'office.task', 'office.work', 'task debounced', 1799407703078, 1799494037078, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-8d88-87dd-b196-16292ed64fb7', '00000000-0000-4000-8000-000000000001', 1799494035850, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407635849, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-9251-715c-89a2-5fd0c0749117', '01a2f50d-923f-7175-98a9-a446f057e0c8', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-9258-75cf-a03e-475737dbe780', '01a2f50d-9255-74c3-bd16-5861ebafbc92', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50d-924c-838a-a57e-51528131972e', '01a2f50d-923f-7175-98a9-a446f057e0c8', 1799494103072, '', 'office.task', 'office.work', 'task until its start', 1799407703072, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-8d8a-713c-ae69-86e2227d2572', '01a2f50d-8777-76b4-8ba5-d0eb2ab2a940', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-8d8d-733a-8dd6-6c600a174e25', '01a2f50d-87b4-7166-bd4b-5d85059bc476', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50d-8fdb-7025-bfae-77957e678756', '01a2f50d-8d99-76d8-9bcb-db42c298d01f', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50d-872b-7624-9df0-03b17a4a2e73","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634220,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (16, 6380560476912322559, 0, '{"job_id":"01a2f50d-8759-7383-823e-1adb50e8209e","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634266,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (19, 7574141514587277311, 0, '{"job_id":"24b0d9ec-fc46-5598-b466-483d57c292f1","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407634002,"deferrals":0,"priority":0,"due_at_ms":1799407634000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (23, 1799407701866, 0, '{"job_id":"01a2f50d-8d8c-77d3-a1df-2ae5598ed1b0","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407635853,"deferrals":0,"priority":0,"due_at_ms":1799407701853,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (26, 1799407702477, 0, '{"job_id":"01a2f50d-8ffb-777a-9bc6-6301b265afb5","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407636437,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 1799407669975, 0, '{"job_id":"01a2f50d-91ed-71f4-a92c-1a1de92d9468","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636974,"deferrals":0,"priority":0,"due_at_ms":1799407669974,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (28, 1799407702981, 0, '{"job_id":"01a2f50d-91f4-7041-8aa9-ca225f5d9549","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636981,"deferrals":0,"priority":0,"due_at_ms":1799407702981,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 1799407703004, 0, '{"job_id":"01a2f50d-920a-7673-91c4-c9ce36f3fc27","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407637003,"deferrals":0,"priority":0,"due_at_ms":1799407703003,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (31, 1799407703037, 0, '{"job_id":"01a2f50d-9221-708f-9a5f-0b9fe7a2f632","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407637026,"deferrals":0,"priority":0,"due_at_ms":1799407703026,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (32, 1799407703076, 0, '{"job_id":"01a2f50d-923f-7175-98a9-a446f057e0c8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407637056,"deferrals":0,"priority":0,"due_at_ms":1799407703056,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (33, 1799407703082, 0, '{"job_id":"01a2f50d-9255-74c3-bd16-5861ebafbc92","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407637078,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8d8b-4000-8000-000000000001', 0, 1801999635851);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407635838, 1802086035852);
INSERT INTO queuey_tags VALUES ('01a2f50d-8653-72a5-8e6e-8b4fbbf95c14', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-8653-72a5-8e6e-8b4fbbf95c14', 1799407634004, 1801999634010);
INSERT INTO queuey_tags VALUES ('140d2c75-b424-5e06-8464-48b0a7771ff7', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8a59-5e06-8464-48b0a7771ff7', 0, 1801999635033);
INSERT INTO queuey_tags VALUES ('24b0d9ec-fc46-5598-b466-483d57c292f1', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8721-5598-b466-483d57c292f1', 0, 1801999634209);
INSERT INTO queuey_tags VALUES ('580c48ae-d38b-5528-9639-3076d5147c89', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-8e48-5528-9639-3076d5147c89', 0, 1801999636040);
INSERT INTO queuey_tags VALUES ('766d244f-cb21-5c53-930e-21a33ac48681', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-88b3-5c53-930e-21a33ac48681', 0, 1801999634611);
INSERT INTO queuey_tags VALUES ('81c1d475-84d1-5f65-b069-1647462ea2b0', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-9270-5f65-b069-1647462ea2b0', 0, 1801999637104);
INSERT INTO queuey_tags VALUES ('9d08de09-c487-5de8-9104-782e1f355453', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-9610-5de8-9104-782e1f355453', 0, 1801999638032);
