CREATE TABLE queuey_outbox (
    -- Without autoincrement, a relay could delete a new row that reuses the id of a published row.
    id integer primary key autoincrement,
    due_at integer,
    tries integer not null default 0,
    envelope text not null,
    error text
);
CREATE INDEX queuey_outbox_due on queuey_outbox (due_at);
CREATE TABLE queuey_once (
    name text primary key,
    token text not null,
    job_id text not null,
    expires_at integer not null
) without rowid;
CREATE INDEX queuey_once_expiry on queuey_once (expires_at);
CREATE TABLE queuey_schema (version integer primary key);
INSERT INTO queuey_once VALUES ('claim:92aaddc8-97f2-53a4-b14c-0fd71fa9b81f', '01a2f50d-7ca9-7130-b82d-893ec4d00982', '01a2f50d-7c64-7214-9dbc-93d526012477', 1799407661546);
INSERT INTO queuey_once VALUES ('done:10d361cc-476b-5354-bd87-413c4468227f', '01a2f50d-7ca9-7130-b82d-89437c2ab744', '01a2f50d-7c7e-751b-b176-a2cf7614bc8d', 1800012431584);
INSERT INTO queuey_once VALUES ('done:7e004c36-54f5-53c4-9d48-860b304e0d3a', '01a2f50d-7ca0-7465-85df-4672f0b7f96b', '01a2f50d-7c54-763c-a8a7-f2ba17648e38', 1800012431566);
INSERT INTO queuey_once VALUES ('effect:fc91da6a-a765-5f24-a176-ed9251a0c2c6', '01a2f50d-7ca5-75b2-8076-3bd7967346f7', '01a2f50d-7c5d-7053-b4a1-f60f8382d33b', 1800012431527);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-7c7f-74eb-ac69-aa0d11aecd34', '01a2f50d-7c7f-74eb-ac69-aa0c3cdb8ea1', 1799494097488);
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-7c7e-751b-b176-a2d0a73f6cca', '01a2f50d-7c7e-751b-b176-a2cf7614bc8d', 1799494031487);
INSERT INTO queuey_outbox VALUES (5, 1799407664478, 0, '{"job_id":"01a2f50d-7c75-71c1-8acc-ec4ef800467c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631478,"deferrals":0,"priority":0,"due_at_ms":1799407664478,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL);
INSERT INTO queuey_outbox VALUES (6, 1799407697482, 0, '{"job_id":"01a2f50d-7c79-7169-a5c0-4b285a21d5ab","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631482,"deferrals":0,"priority":0,"due_at_ms":1799407697482,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL);
INSERT INTO queuey_outbox VALUES (8, 1799407697506, 0, '{"job_id":"01a2f50d-7c7f-74eb-ac69-aa0c3cdb8ea1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407631488,"deferrals":0,"priority":0,"due_at_ms":1799407697488,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL);
INSERT INTO queuey_schema VALUES (1);
