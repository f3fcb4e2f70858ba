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
INSERT INTO queuey_cursors VALUES ('01a2f50e-4ef4-70be-bf3b-699f7c83bfea', 1, '"page 2"');
INSERT INTO queuey_groups VALUES ('01a2f50e-4f17-748a-ba98-9d9b5b789566', 'office.task', '', 'running', '{"job_id":"3e411d13-33f6-5de9-b63d-bf5a839e5e28","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407685396,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-4f17-748a-ba98-9d9b5b789566"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407685407, 1799494085408, 1799494085408, 9223372036854775807);
INSERT INTO queuey_groups VALUES ('01a2f50e-4f27-762d-96fb-1d3a22f69bfa', 'office.task', '', 'failed', '{"job_id":"fbe2a774-7cd1-5fa9-9bbd-84d039833934","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407685416,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-4f27-762d-96fb-1d3a22f69bfa"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"40a3fd6d-a37e-5315-b880-8a3358c1701e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407685416,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-4f27-762d-96fb-1d3a22f69bfa"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407685429, 1799494085430, 9223372036854775807, 1800012486397);
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407687470, -1, -1, 1799407687470, 1807183687470, '=', '00000000-0000-4000-8000-000000000001', '', 1799407687470, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4eeb-738e-9c12-7c044d9b0787', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407716231, 1, 2, 1799407686304, 1800012486305, '=', '', '', 1799407685355, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4ef4-70be-bf3b-699f7c83bfea', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407686304,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407752305, 1, 2, 1799407686304, 1807183685368, '=', '', '', 1799407685368, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f04-7558-a0a4-b3373b35a25a', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407752305, 1, 2, 1799407686304, 1807183685380, '=', '', '', 1799407685380, 1799407686230, '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f0a-75d0-abd3-8b882362b4a7', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407717263, 1, 2, 1799407687262, 1807183685387, '=', '', '', 1799407685387, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f0b-77a7-8437-2fa0b213eb1d', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407686304,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407686304, 1800012486305, '=', '', '', 1799407685388, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f0c-71b8-9fe2-3d5f6d826fdf', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407685389, -1, -1, 1799407685389, 1807183685389, '=', '', '["urgent"]', 1799407685389, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f1c-73aa-8e07-4d545dde240f', '01a2f50e-4f17-748a-ba98-9d9b5b789566', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407716231, -1, -1, 1799407686351, 9223372036854775807, '=', '', '', 1799407685406, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f1c-73aa-8e07-4d55f7fbad91', '01a2f50e-4f17-748a-ba98-9d9b5b789566', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407686304,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407752305, -1, -1, 1799407686304, 9223372036854775807, '=', '', '', 1799407685406, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f27-762d-96fb-1d3b1a3c276a', '01a2f50e-4f27-762d-96fb-1d3a22f69bfa', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407686304,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407686304, 9223372036854775807, '=', '', '', 1799407685424, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f41-7696-86aa-3e534691693a', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407685441, -1, -1, 1799407685441, 1807183685441, '=', '', '', 1799407685441, 0, '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f42-716b-b771-8b9120be0b89', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407716352, -1, -1, 1799407686351, 1807183685442, '=', '', '', 1799407685442, 1799407686351, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f43-7302-954e-78e92b209200', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407685443, -1, -1, 1799407685443, 1807183685443, '=', '', '', 1799407685443, 0, '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f44-71a6-827a-0c194c96fa06', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407687426,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407687426, 1800012487427, '=', '', '', 1799407685449, 0, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-4f4c-7488-a01b-a200d1c86174', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407686304,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407752305, 1, 2, 1799407686304, 1807183685466, '=', '', '', 1799407685466, 1799407686230, '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-576d-70b3-a3a7-f2da303fbc1c', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407753534, -1, -1, 1799407687631, 1807183753534, '=', '', '', 1799407687631, 0, '', '');
INSERT INTO queuey_jobs VALUES ('67a059c2-b885-5ef5-a163-9285dbc33b81', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407689042,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407689042, 1800012489043, '=', '67a059c2-b885-5ef5-a163-9285dbc33b81', '', 1799407689024, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('7fcc5550-34b3-578f-a088-81aa2db2254e', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407688105,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407688105, 1800012488106, '=', '7fcc5550-34b3-578f-a088-81aa2db2254e', '', 1799407688052, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('a18085dc-a8f1-55cf-8511-211757c1d260', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407687035,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407687035, 1800012487036, '=', 'a18085dc-a8f1-55cf-8511-211757c1d260', '', 1799407687009, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('df9fb654-4ff2-5ec3-a85e-bfc43e804d7a', '01a2f50e-4f17-748a-ba98-9d9b5b789566', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407716352, -1, -1, 1799407686413, 9223372036854775807, '=', 'df9fb654-4ff2-5ec3-a85e-bfc43e804d7a', '', 1799407686265, 1799407686351, '', '');
INSERT INTO queuey_jobs VALUES ('e037b992-0081-5092-a6d9-6040a18f6fb9', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407686034, -1, -1, 1799407686034, 1807183686030, '=', 'e037b992-0081-5092-a6d9-6040a18f6fb9', '', 1799407686030, 0, '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('fef34b90-1481-5447-bede-4474b57e97f8', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407690029,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407690029, 1800012490030, '=', 'fef34b90-1481-5447-bede-4474b57e97f8', '', 1799407690017, 0, '7574141514587275264', '');
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50e-4f42-716b-b771-8b9120be0b89:1:1799407686357:1799407716358:0:0 ', 1799407701357);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407746273);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407746058);
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50e-56f0-7182-8fdb-c943f87eb4f2', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50e-56ed-85c0-8341-3ced0eca2439', '00000000-0000-4000-8000-000000000001', 1800098887406, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:71174840-16c0-5b8b-82c0-59cad45a9a48', '01a2f50e-524a-77f2-9b2f-045167b6885c', '01a2f50e-4ee8-75dd-823d-93159992110b', 1799407716258, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:3db4cd18-5494-59ec-9dfe-13d383b2dfca', '01a2f50e-52e1-7312-8fbd-c3845cded90e', '40a3fd6d-a37e-5315-b880-8a3358c1701e', 1800012486386, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:52c80b14-4c88-5515-8770-d2647776e040', '01a2f50e-5d5b-728e-b94e-3e7a47d646fe', '01a2f50e-5ccd-7742-b2d8-634c3554675d', 1800012489066, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:bbf591c6-4ff1-5fe0-a544-62e2444001c9', '01a2f50e-5243-76f9-bd61-0a16fdd41947', '01a2f50e-4edf-704c-96a1-206974c4409f', 1800012486258, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:890bdd6c-c75a-5295-ba4b-5532ee2c783c', '0000f50e-5273-873d-a2fa-35b1d2be7321', '01a2f50e-4ee1-7155-8c54-67d39100fbad', 1800012486261, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-58a9-871d-b296-2b54106e626e', '01a2f50e-57e5-700b-bb32-f31ba34e1b51', 1799407753850, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:68633ab4-d28a-5795-a06b-7ef6dc44f3ce', '01a2f50e-5275-769e-95f5-665883b5a89d', '01a2f50e-4f1c-73aa-8e07-4d545dde240f', 1801999686265, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50e-5794-73f4-922f-b49fb03dc1a9', '01a2f50e-576d-70b3-a3a7-f2da303fbc1c', 1800098953616, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:6100fad0-3119-5ea5-88a1-4cc61d06c451', '01a2f50e-57c6-72bb-a42a-6eaa7ac57c56', '01a2f50e-576d-70b3-a3a7-f2da303fbc1c', 1800098953624, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192729bb11bf2515ff3', '01a2f50e-464c-734e-af65-ecc007789cd9', '00000000-0000-0000-0000-000000000000', 1799407713157, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:1c9b9178-602a-5094-8388-2fa3ecfee331', '01a2f50e-56fc-77d0-8135-64e1ea025fdf', '00000000-0000-4000-8000-000000000001', 1800098885451, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:6100fad0-3119-5ea5-88a1-4cc61d06c451', '01a2f50e-57c8-7031-8d5f-f654435a2629', '01a2f50e-576d-70b3-a3a7-f2da303fbc1c', 1800098953626, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50e-5199-7633-a4c9-8476dd47f0b5', 'e037b992-0081-5092-a6d9-6040a18f6fb9', 1799494086042, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-5ad1-71bb-b7d6-bb4399b35925', '01a2f50e-5ad1-71bb-b7d6-bb427cd613d6', 1799407754402, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-5ccd-7742-b2d8-63515a91df3f', '01a2f50e-5ccd-7742-b2d8-634c3554675d', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-5ccf-80ad-ab98-19ae189a15e9', '01a2f50e-5cce-7467-a532-72ac88be7e4c', 1799494154912, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-5ccd-8742-b2d8-634fc5828b4f', '01a2f50e-5ccd-7742-b2d8-634c3554675d', 1799494088910, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-5cd0-724d-a32b-7031bdc087d6', '01a2f50e-5cce-7467-a532-72ac88be7e4c', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50e-577c-854c-8085-17141750b7b7', '01a2f50e-576d-70b3-a3a7-f2da303fbc1c', 1799494153552, '', 'office.import', 'office.work', 'price', 1799407753552, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-5cdd-87f0-966c-d63008fd201e', '01a2f50e-5cdc-719f-9347-aa25d122624a', 1799580488926, '', 'office.task', 'office.work', 'task debounced', 1799407754926, 1799494088926, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50e-5707-84cf-99db-4efd2e89d87a', '00000000-0000-4000-8000-000000000001', 1799494087433, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407687432, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-5cdb-774f-a493-3b0c9c8754e1', '01a2f50e-5cd4-77da-b730-3eb5efbce48c', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-5cdd-77f0-966c-d63292bbee52', '01a2f50e-5cdc-719f-9347-aa25d122624a', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-5cd7-8347-ab40-b26eb2f8f937', '01a2f50e-5cd4-77da-b730-3eb5efbce48c', 1799494154921, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50e-570d-700d-a96d-da5ebddd90f9', '01a2f50e-4f44-71a6-827a-0c194c96fa06', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50e-5785-7499-a086-6dac8a8945ae', '01a2f50e-4f4c-7488-a01b-a200d1c86174', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50e-5aa1-717c-8bc3-3e00bc33954c', '01a2f50e-57e5-700b-bb32-f31ba34e1b51', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_outbox VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50e-4f41-7696-86aa-3e534691693a","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407685442,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (16, 6380560476912322559, 0, '{"job_id":"01a2f50e-4f43-7302-954e-78e92b209200","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407685444,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (19, 7574141514587277311, 0, '{"job_id":"e037b992-0081-5092-a6d9-6040a18f6fb9","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407686002,"deferrals":0,"priority":0,"due_at_ms":1799407686000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES (23, 1799407753627, 0, '{"job_id":"01a2f50e-576d-70b3-a3a7-f2da303fbc1c","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407687534,"deferrals":0,"priority":0,"due_at_ms":1799407753534,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES (26, 1799407754402, 0, '{"job_id":"01a2f50e-5ad1-71bb-b7d6-bb427cd613d6","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407688351,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (27, 1799407721901, 0, '{"job_id":"01a2f50e-5cc3-72b4-9581-76f2ade3f8cd","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407688900,"deferrals":0,"priority":0,"due_at_ms":1799407721900,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (28, 1799407754902, 0, '{"job_id":"01a2f50e-5cc5-734d-9001-ab35d471af74","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407688902,"deferrals":0,"priority":0,"due_at_ms":1799407754902,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (29, 1799407754906, 0, '{"job_id":"01a2f50e-5cc9-7316-a007-ca0ed2798406","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407688906,"deferrals":0,"priority":0,"due_at_ms":1799407754906,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES (31, 1799407754913, 0, '{"job_id":"01a2f50e-5cce-7467-a532-72ac88be7e4c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407688911,"deferrals":0,"priority":0,"due_at_ms":1799407754911,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (32, 1799407754924, 0, '{"job_id":"01a2f50e-5cd4-77da-b730-3eb5efbce48c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407688917,"deferrals":0,"priority":0,"due_at_ms":1799407754917,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES (33, 1799407754933, 0, '{"job_id":"01a2f50e-5cdc-719f-9347-aa25d122624a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407688925,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_schema VALUES (1);
INSERT INTO queuey_schema VALUES (2);
INSERT INTO queuey_schema VALUES (3);
INSERT INTO queuey_schema VALUES (4);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-572e-4000-8000-000000000001', 0, 1801999687470);
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407687401, 1802086087482);
INSERT INTO queuey_tags VALUES ('01a2f50e-4f0c-71b8-9fe2-3d5f6d826fdf', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50e-4f0c-71b8-9fe2-3d5f6d826fdf', 1799407685389, 1801999685389);
INSERT INTO queuey_tags VALUES ('67a059c2-b885-5ef5-a163-9285dbc33b81', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-5d40-5ef5-a163-9285dbc33b81', 0, 1801999689024);
INSERT INTO queuey_tags VALUES ('7fcc5550-34b3-578f-a088-81aa2db2254e', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-5974-578f-a088-81aa2db2254e', 0, 1801999688052);
INSERT INTO queuey_tags VALUES ('a18085dc-a8f1-55cf-8511-211757c1d260', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-5561-55cf-8511-211757c1d260', 0, 1801999687009);
INSERT INTO queuey_tags VALUES ('df9fb654-4ff2-5ec3-a85e-bfc43e804d7a', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-5279-5ec3-a85e-bfc43e804d7a', 0, 1801999686265);
INSERT INTO queuey_tags VALUES ('e037b992-0081-5092-a6d9-6040a18f6fb9', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-518e-5092-a6d9-6040a18f6fb9', 0, 1801999686030);
INSERT INTO queuey_tags VALUES ('fef34b90-1481-5447-bede-4474b57e97f8', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-6121-5447-bede-4474b57e97f8', 0, 1801999690017);
