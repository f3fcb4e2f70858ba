CREATE FUNCTION public.queuey_outbox_notify() RETURNS trigger
    LANGUAGE plpgsql
    AS $$begin notify queuey_outbox; return null; end$$;
CREATE TABLE public.queuey_cursors (
    id text NOT NULL COLLATE pg_catalog."C",
    run bigint NOT NULL,
    saved text NOT NULL
);
CREATE TABLE public.queuey_groups (
    id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL,
    scope text NOT NULL,
    state text NOT NULL,
    on_success text NOT NULL,
    on_failure text NOT NULL,
    on_end text NOT NULL,
    fired bigint NOT NULL,
    total bigint NOT NULL,
    waiting bigint NOT NULL,
    running bigint NOT NULL,
    retrying bigint NOT NULL,
    succeeded bigint NOT NULL,
    dead bigint NOT NULL,
    discarded bigint NOT NULL,
    cancelled bigint NOT NULL,
    created_at bigint NOT NULL,
    deadline_at bigint NOT NULL,
    check_at bigint NOT NULL,
    expires_at bigint NOT NULL
)
WITH (fillfactor='50');
CREATE TABLE public.queuey_jobs (
    id text NOT NULL COLLATE pg_catalog."C",
    group_id text NOT NULL COLLATE pg_catalog."C",
    job_type text NOT NULL,
    queue text NOT NULL,
    state text NOT NULL,
    errors text NOT NULL,
    answer text NOT NULL,
    run bigint NOT NULL,
    attempt bigint NOT NULL,
    replays bigint NOT NULL,
    cancelling bigint NOT NULL,
    due_at bigint NOT NULL,
    done bigint NOT NULL,
    total bigint NOT NULL,
    updated_at bigint NOT NULL,
    expires_at bigint NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE public.queuey_once (
    name text NOT NULL COLLATE pg_catalog."C",
    token text NOT NULL,
    job_id text NOT NULL,
    expires_at bigint NOT NULL,
    scope text DEFAULT ''::text NOT NULL,
    job_type text,
    queues text,
    key_text text,
    due_at bigint,
    latest_at bigint,
    key_mode text
);
CREATE TABLE public.queuey_outbox (
    id bigint NOT NULL,
    due_at bigint,
    tries bigint DEFAULT 0 NOT NULL,
    envelope text NOT NULL,
    error text,
    scope text DEFAULT ''::text NOT NULL
);
ALTER TABLE public.queuey_outbox ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.queuey_outbox_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.queuey_schema (
    version bigint NOT NULL
);
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-d6f8-74b2-8f9a-5dba032a0da1', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-d74f-77a7-b3fb-0123e2052741', 'office.task', '', 'failed', '{"job_id":"d87fc789-5fde-5f51-abf1-35740ae3707e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654734,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-d74f-77a7-b3fb-0123e2052741"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"289562ba-3a72-5028-9db2-c3a63aec758c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654733,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-d74f-77a7-b3fb-0123e2052741"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 6, 1, 0, 0, 0, 0, 1, 0, 0, 1799407654736, 1799494054737, 9223372036854775807, 1800012454799);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-d733-732a-8a2c-23339632c815', 'office.task', '', 'running', '{"job_id":"6e186f3b-61dc-56d5-b3ff-dd8f21834503","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654707,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-d733-732a-8a2c-23339632c815"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 0, 3, 0, 0, 1, 2, 0, 0, 0, 1799407654722, 1799494054723, 1799494054723, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d6ea-7579-a32b-7ce89f0eda09', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407684672, 1, 2, 1799407654688, 1800012454689);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d725-713a-9d7c-f96d3b5e01ab', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407654701, -1, -1, 1799407654701, 1807183654701);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d70a-75e6-965a-fe54b9abd8da', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407720723, 1, 2, 1799407654722, 1807183654668);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d6f8-74b2-8f9a-5dba032a0da1', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407654724,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407720725, 1, 2, 1799407654724, 1807183654654);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d721-7178-bbb3-fcc4a790798d', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407654741,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407684725, 1, 2, 1799407654741, 1800012454742);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d736-7019-a0ff-5c9c0ab36a17', '01a2f50d-d733-732a-8a2c-23339632c815', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407654767,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407720768, -1, -1, 1799407654767, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d74f-77a7-b3fb-01244b2aa3fe', '01a2f50d-d74f-77a7-b3fb-0123e2052741', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407654794,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407684771, -1, -1, 1799407654794, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d736-7019-a0ff-5c9bc61382d9', '01a2f50d-d733-732a-8a2c-23339632c815', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407684751, -1, -1, 1799407654795, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('1dc79edd-cc13-59f1-9ba1-7c3ee657e59d', '01a2f50d-d733-732a-8a2c-23339632c815', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407684831, -1, -1, 1799407654840, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-d717-7474-bf9e-a76a129680fa', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407685742, 1, 2, 1799407655741, 1807183654686);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192d8adf594b16c526a', '01a2f50d-ce45-7357-822c-55501c4e26bb', '00000000-0000-0000-0000-000000000000', 1799407682431, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:d45d8110-3ad8-5012-885d-d6cff05a7972', '01a2f50d-d6d6-7600-9736-d326c89c61da', '01a2f50d-d6c4-709a-8470-b5aa00e36b43', 1799407684623, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:b5e35679-f43c-5451-a996-ae741ff61938', '01a2f50d-d6e0-7448-8967-182217be5ffc', '01a2f50d-d6ae-71aa-87aa-e58a221f6657', 1800012454638, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:89eab87a-421c-5cb5-b811-9abf667b93a5', '01a2f50d-d6f6-76ac-aada-4ec81d448e9d', '01a2f50d-d6b5-75f3-91bb-17916709341f', 1800012454651, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-d776-73fa-bf9d-707fc89c5e1b', '01a2f50d-d775-7631-8a12-8a85e2952038', 1799494054782, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-d77d-73c4-9a28-e0fa616f457a', '01a2f50d-d775-7631-8a12-8a85e2952038', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-d78c-73ab-a259-0bd0c0fd4b71', '01a2f50d-d789-75d5-970f-4eac0596053b', 1799494120798, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-d78d-7512-8510-a82922b3bbcf', '01a2f50d-d789-75d5-970f-4eac0596053b', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50d-d794-76aa-8a7d-1da49e20b238', '01a2f50d-d792-7113-9aaf-aae6b0c215c3', 1799494120806, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-d798-75f6-965e-8e174441da99', '01a2f50d-d792-7113-9aaf-aae6b0c215c3', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50d-d7a0-71d6-917c-ce15fb36815e', '01a2f50d-d79f-7661-9193-4745aedd8f53', 1799580454817, '', 'office.task', 'office.work', 'task debounced', 1799407720817, 1799494054817, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-d7a4-7316-8f43-c3caa74712f3', '01a2f50d-d79f-7661-9193-4745aedd8f53', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:ce932fc8-5481-5f6c-ae4f-9516c9ced74f', '01a2f50d-d7ad-737f-8a9f-f599d0861167', '01a2f50d-d775-7631-8a12-8a85e2952038', 1800012454838, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:a4d15382-c2d4-50ee-a28c-704888a60774', '01a2f50d-d7bd-7035-b775-6ad219609c73', '289562ba-3a72-5028-9db2-c3a63aec758c', 1800012454854, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '01a2f50d-dbba-76b9-b57c-cea989e72ce9', '01a2f50d-dbba-76b9-b57c-cea84193c854', 1799494055868, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-dbbd-76d4-be04-21ac299774e9', '01a2f50d-dbba-76b9-b57c-cea84193c854', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:6cacb9a5-af9a-5418-ae79-e9846099dac6', '01a2f50d-dbc5-7488-9f8a-a4cce532bc4e', '01a2f50d-dbba-76b9-b57c-cea84193c854', 1799407685883, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:6cacb9a5-af9a-5418-ae79-e9846099dac6', '01a2f50d-dbca-77f3-9de1-ef372f782845', '01a2f50d-dbba-76b9-b57c-cea84193c854', 1800012455920, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 1799407687745, 0, '{"job_id":"01a2f50d-d757-7325-b7c4-28ef91f0803e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654744,"deferrals":0,"priority":0,"due_at_ms":1799407687744,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (15, 1799407720752, 0, '{"job_id":"01a2f50d-d75e-73e4-81b4-540b3ece0353","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654751,"deferrals":0,"priority":0,"due_at_ms":1799407720751,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (16, 1799407720767, 0, '{"job_id":"01a2f50d-d76d-7364-be1b-ac07288fd395","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407654766,"deferrals":0,"priority":0,"due_at_ms":1799407720766,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (19, 1799407720799, 0, '{"job_id":"01a2f50d-d789-75d5-970f-4eac0596053b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654794,"deferrals":0,"priority":0,"due_at_ms":1799407720794,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (21, 1799407720816, 0, '{"job_id":"01a2f50d-d792-7113-9aaf-aae6b0c215c3","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654803,"deferrals":0,"priority":0,"due_at_ms":1799407720803,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (22, 1799407720822, 0, '{"job_id":"01a2f50d-d79f-7661-9193-4745aedd8f53","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407654816,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 23, true)::text;
ALTER TABLE ONLY public.queuey_cursors
    ADD CONSTRAINT queuey_cursors_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_groups
    ADD CONSTRAINT queuey_groups_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_jobs
    ADD CONSTRAINT queuey_jobs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_once
    ADD CONSTRAINT queuey_once_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.queuey_outbox
    ADD CONSTRAINT queuey_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_schema
    ADD CONSTRAINT queuey_schema_pkey PRIMARY KEY (version);
CREATE INDEX queuey_groups_check ON public.queuey_groups USING btree (check_at);
CREATE INDEX queuey_groups_expiry ON public.queuey_groups USING btree (expires_at);
CREATE INDEX queuey_jobs_expiry ON public.queuey_jobs USING btree (expires_at);
CREATE INDEX queuey_jobs_group ON public.queuey_jobs USING btree (group_id, id) WHERE (group_id > ''::text);
CREATE INDEX queuey_once_expiry ON public.queuey_once USING btree (expires_at);
CREATE INDEX queuey_once_holder ON public.queuey_once USING btree (job_id) WHERE (key_mode IS NOT NULL);
CREATE INDEX queuey_outbox_due ON public.queuey_outbox USING btree (due_at, id);
CREATE TRIGGER queuey_outbox_notify AFTER INSERT ON public.queuey_outbox FOR EACH STATEMENT EXECUTE FUNCTION public.queuey_outbox_notify();
