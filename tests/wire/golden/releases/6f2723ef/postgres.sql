CREATE FUNCTION public.queuey_outbox_notify() RETURNS trigger
    LANGUAGE plpgsql
    AS $$begin
                    if coalesce(current_query(), '') not like '/* polled */%' then notify queuey_outbox; end if;
                    return null;
                end$$;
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
    expires_at bigint NOT NULL,
    owner text DEFAULT ''::text NOT NULL,
    job_id text DEFAULT ''::text NOT NULL,
    tags text DEFAULT ''::text NOT NULL,
    enqueued_at bigint DEFAULT 0 NOT NULL,
    started_at bigint DEFAULT 0 NOT NULL,
    limit_id text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    successor text DEFAULT ''::text NOT NULL
)
WITH (fillfactor='70');
CREATE TABLE public.queuey_limits (
    id text NOT NULL COLLATE pg_catalog."C",
    scope text NOT NULL,
    queue_set text NOT NULL,
    name text NOT NULL,
    key_text text NOT NULL,
    job_limit bigint NOT NULL,
    own_limit bigint NOT NULL,
    held_lines text NOT NULL,
    patience bigint NOT NULL,
    places text NOT NULL,
    check_at bigint NOT NULL
)
WITH (fillfactor='50');
ALTER TABLE ONLY public.queuey_limits ALTER COLUMN places SET STORAGE EXTERNAL;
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
CREATE TABLE public.queuey_tags (
    tagged text NOT NULL COLLATE pg_catalog."C",
    tag text NOT NULL COLLATE pg_catalog."C",
    place text NOT NULL COLLATE pg_catalog."C",
    tagged_at bigint NOT NULL,
    check_at bigint NOT NULL
);
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-1bad-7596-a447-6e53be3a0a71', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-1dba-7475-aaa4-2c4096df54e1', 'office.task', '', 'running', '{"job_id":"a4d1d750-89d0-503a-a9a9-afce28202015","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607226,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1dba-7475-aaa4-2c4096df54e1"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407607317, 1799494007318, 1799494007318, 9223372036854775807);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-1e60-7040-91b5-e83c52b16f8b', 'office.task', '', 'failed', '{"job_id":"bbe03ff8-c411-5529-902e-7ab262276fdf","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607356,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1e60-7040-91b5-e83c52b16f8b"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"35773346-a9e1-55a3-ab8e-bf5176859f0f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607356,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1e60-7040-91b5-e83c52b16f8b"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407607484, 1799494007485, 9223372036854775807, 1800012408285);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1fce-7690-b8d6-0f7c58186dca', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407638222, -1, -1, 1799407608221, 1807183607759, '=', '', '', 1799407607759, 1799407608221, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1b89-7146-a53e-f6ff0bcd6368', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407636775, 1, 2, 1799407606847, 1800012406848, '=', '', '', 1799407606681, 1799407606774, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1fed-7567-88bb-8473e261723b', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607790, -1, -1, 1799407607790, 1807183607790, '=', '', '', 1799407607790, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1bc9-70a7-9023-fd9f2117ebd3', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407673115, 1, 2, 1799407607114, 1807183606794, '=', '', '', 1799407606794, 1799407607037, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1d76-72d5-840e-c016cb31c5c0', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407607175, -1, -1, 1799407607175, 1807183607175, '=', '', '["urgent"]', 1799407607175, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1bad-7596-a447-6e53be3a0a71', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407607200,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407673201, 1, 2, 1799407607200, 1807183606706, '=', '', '', 1799407606706, 1799407606874, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1e63-777c-bf9c-18b17381c2bd', '01a2f50d-1e60-7040-91b5-e83c52b16f8b', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407607825,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407607825, 9223372036854775807, '=', '', '', 1799407607405, 1799407607772, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1cf7-76b0-b54c-8363e47b4c4a', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407607283,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407607283, 1800012407284, '=', '', '', 1799407607055, 1799407607223, '', '');
INSERT INTO public.queuey_jobs VALUES ('72867774-e416-5578-b718-5b3009342687', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607328, -1, -1, 1799407607328, 1807183607290, '=', '72867774-e416-5578-b718-5b3009342687', '', 1799407607290, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407609190, -1, -1, 1799407609190, 1807183609161, '=', '1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '', 1799407609161, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-201b-73f0-bcdb-5dff268de385', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407609376,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407609376, 1800012409377, '=', '', '', 1799407607928, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1f59-71b2-914d-4fe80398727b', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607673, -1, -1, 1799407607673, 1807183607673, '=', '', '', 1799407607673, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1dba-7475-aaa4-2c4298e9bd1c', '01a2f50d-1dba-7475-aaa4-2c4096df54e1', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407607722,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407673723, -1, -1, 1799407607722, 9223372036854775807, '=', '', '', 1799407607286, 1799407607547, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1c58-7045-80e8-6fbce83f3b83', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407637974, 1, 2, 1799407607973, 1807183606876, '=', '', '', 1799407606876, 1799407607037, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1dba-7475-aaa4-2c415f5e6b53', '01a2f50d-1dba-7475-aaa4-2c4096df54e1', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407637464, -1, -1, 1799407607973, 9223372036854775807, '=', '', '', 1799407607286, 1799407607463, '', '');
INSERT INTO public.queuey_jobs VALUES ('5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407608215, -1, -1, 1799407608215, 1807183608201, '=', '5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '', 1799407608201, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('1fdef298-2ab3-5e82-a0c1-eb01b0a00779', '01a2f50d-1dba-7475-aaa4-2c4096df54e1', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407638192, -1, -1, 1799407608237, 9223372036854775807, '=', '1fdef298-2ab3-5e82-a0c1-eb01b0a00779', '', 1799407607789, 1799407608191, '', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407609421, -1, -1, 1799407609421, 1807183609421, '=', '00000000-0000-4000-8000-000000000001', '', 1799407609421, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('3c346571-29bc-5e19-b0a8-56a43f993bcc', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407610056, -1, -1, 1799407610056, 1807183610049, '=', '3c346571-29bc-5e19-b0a8-56a43f993bcc', '', 1799407610049, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407611064, -1, -1, 1799407611064, 1807183611053, '=', 'b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '', 1799407611053, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('e9dc915a-2c67-5420-a00a-3d7c92640de7', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407612083, -1, -1, 1799407612083, 1807183612077, '=', 'e9dc915a-2c67-5420-a00a-3d7c92640de7', '', 1799407612077, 0, '7574141514587275264', '');
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407667411);
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407667974);
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-1fce-7690-b8d6-0f7c58186dca:1:1799407608242:1799407638243:0:0 ', 1799407637974);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192be68d129577256e1', '01a2f50d-117d-74fe-a2ef-0550f3809748', '00000000-0000-0000-0000-000000000000', 1799407634105, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:05d63f8a-816f-5a95-b446-bab279de67e3', '01a2f50d-1bda-7774-b9f2-a78a0997f61d', '01a2f50d-1b5f-76c9-859a-98ec6833fd5e', 1799407636767, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:0456de4e-d636-5760-b1c4-b8f66a1435a2', '01a2f50d-1b7c-756c-80a9-9095ae761fdb', '01a2f50d-1b25-75e1-8a1c-9b107044355e', 1800012406848, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:19368ea0-d230-528f-808b-861d463d6a98', '01a2f50d-1c99-716e-8118-230621c9ccb3', '01a2f50d-1b4f-7792-bc0c-165837a60ca6', 1800012406947, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:fe8387f5-1391-598b-9005-72e006f2f948', '01a2f50d-1f78-72cc-b4e3-f08d4623a42f', '01a2f50d-1dba-7475-aaa4-2c415f5e6b53', 1801999607724, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:475a2efd-1ad2-5eb6-af9e-df6dd810c21c', '01a2f50d-2161-76cf-9e78-654283c4fa20', '35773346-a9e1-55a3-ab8e-bf5176859f0f', 1800012408270, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '01a2f50d-25f1-71aa-ad1f-e72f4646e3c9', '00000000-0000-4000-8000-000000000001', 1800098809332, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-25f2-732f-8245-3e958280ce4b', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:d19cabdb-de75-54e5-8e4f-14063abedc2a', '01a2f50d-261e-7483-aa3d-62766a757fa2', '00000000-0000-4000-8000-000000000001', 1800098807867, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '01a2f50d-263a-767f-b1d0-4b105dfc3fdc', '00000000-0000-4000-8000-000000000001', 1799494009404, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407609403, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-263b-70fb-a14f-d9995fd025f3', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-26d2-725e-a084-0f7a419ae0e3', '01a2f50d-26ac-7668-99b5-1831e66c8750', 1799494009560, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-26d7-74a8-b0aa-65f37a42c952', '01a2f50d-26ac-7668-99b5-1831e66c8750', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-2701-73aa-bea4-e26b650fb49e', '01a2f50d-26ff-7027-aa3b-c999d150548e', 1799494075603, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-2720-75e5-a380-678ca06e0fcc', '01a2f50d-26ff-7027-aa3b-c999d150548e', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50d-2750-7015-acf9-649620ccb529', '01a2f50d-2743-7114-8f9f-952325880469', 1799494075685, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('done:8152df92-a28e-57f1-a526-5b858bc71366', '01a2f50d-272a-7182-9008-3fd208ff2042', '01a2f50d-26ac-7668-99b5-1831e66c8750', 1800012409686, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-2759-73fd-8a22-a88e12418dd0', '01a2f50d-2743-7114-8f9f-952325880469', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50d-276a-728e-8ee2-c9f591359f41', '01a2f50d-2764-76b6-a8b6-f2b912fd230b', 1799580409710, '', 'office.task', 'office.work', 'task debounced', 1799407675710, 1799494009710, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-276d-7049-9994-0ee89836529f', '01a2f50d-2764-76b6-a8b6-f2b912fd230b', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '01a2f50d-2b7b-72c6-ae14-3f833874b4f1', '01a2f50d-2b6d-71c6-99ca-4b57367f6e7d', 1799494010750, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-2b81-758f-9eb8-3281c29720bd', '01a2f50d-2b6d-71c6-99ca-4b57367f6e7d', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:6aba5a0d-d7e1-549c-8ac3-6492e4bd7eb9', '01a2f50d-2ba4-7545-845f-44a05030b540', '01a2f50d-2b6d-71c6-99ca-4b57367f6e7d', 1799407640803, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:6aba5a0d-d7e1-549c-8ac3-6492e4bd7eb9', '01a2f50d-2ba4-7545-845f-44a05030b540', '01a2f50d-2b6d-71c6-99ca-4b57367f6e7d', 1800012410868, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 7574141514587277311, 0, '{"job_id":"72867774-e416-5578-b718-5b3009342687","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607034,"deferrals":0,"priority":0,"due_at_ms":1799407607000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (15, 6462115605337540607, 0, '{"job_id":"01a2f50d-1f59-71b2-914d-4fe80398727b","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607642,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (18, 6380560476912322559, 0, '{"job_id":"01a2f50d-1fed-7567-88bb-8473e261723b","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607790,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (21, 7574141514587277311, 0, '{"job_id":"5ff98c40-e344-5d37-b3b7-96cacaa46ae4","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407608016,"deferrals":0,"priority":0,"due_at_ms":1799407608000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (22, 7574141514587277311, 0, '{"job_id":"1ed63c78-6d4c-5bdd-a0ab-c116fc254b96","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609010,"deferrals":0,"priority":0,"due_at_ms":1799407609000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (24, 1799407642480, 0, '{"job_id":"01a2f50d-2686-77a7-8396-bd471f0c2261","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609479,"deferrals":0,"priority":0,"due_at_ms":1799407642479,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (25, 1799407675490, 0, '{"job_id":"01a2f50d-2690-70b6-8990-67cae8bde17e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609489,"deferrals":0,"priority":0,"due_at_ms":1799407675489,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 1799407675511, 0, '{"job_id":"01a2f50d-26a5-7104-935f-4c16dea35f6c","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407609510,"deferrals":0,"priority":0,"due_at_ms":1799407675510,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (28, 1799407675638, 0, '{"job_id":"01a2f50d-26ff-7027-aa3b-c999d150548e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609600,"deferrals":0,"priority":0,"due_at_ms":1799407675600,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 1799407675692, 0, '{"job_id":"01a2f50d-2743-7114-8f9f-952325880469","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609668,"deferrals":0,"priority":0,"due_at_ms":1799407675668,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (30, 1799407675723, 0, '{"job_id":"01a2f50d-2764-76b6-a8b6-f2b912fd230b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609701,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (31, 7574141514587277311, 0, '{"job_id":"3c346571-29bc-5e19-b0a8-56a43f993bcc","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610005,"deferrals":0,"priority":0,"due_at_ms":1799407610000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (34, 7574141514587277311, 0, '{"job_id":"e9dc915a-2c67-5420-a00a-3d7c92640de7","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407612002,"deferrals":0,"priority":0,"due_at_ms":1799407612000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (33, 7574141514587277311, 0, '{"job_id":"b53a6aec-4a24-5523-9f48-a54ba0c43cb7","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407611002,"deferrals":0,"priority":0,"due_at_ms":1799407611000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_tags VALUES ('01a2f50d-1d76-72d5-840e-c016cb31c5c0', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-1d76-72d5-840e-c016cb31c5c0', 1799407607159, 1801999607175);
INSERT INTO public.queuey_tags VALUES ('72867774-e416-5578-b718-5b3009342687', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-1dfa-5578-b718-5b3009342687', 0, 1801999607290);
INSERT INTO public.queuey_tags VALUES ('1fdef298-2ab3-5e82-a0c1-eb01b0a00779', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-1fed-5e82-a0c1-eb01b0a00779', 0, 1801999607789);
INSERT INTO public.queuey_tags VALUES ('5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-2189-5d37-b3b7-96cacaa46ae4', 0, 1801999608201);
INSERT INTO public.queuey_tags VALUES ('1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-2549-5bdd-a0ab-c116fc254b96', 0, 1801999609161);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-264d-4000-8000-000000000001', 0, 1801999609421);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407609329, 1802086009430);
INSERT INTO public.queuey_tags VALUES ('3c346571-29bc-5e19-b0a8-56a43f993bcc', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-28c1-5e19-b0a8-56a43f993bcc', 0, 1801999610049);
INSERT INTO public.queuey_tags VALUES ('b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-2cad-5523-9f48-a54ba0c43cb7', 0, 1801999611053);
INSERT INTO public.queuey_tags VALUES ('e9dc915a-2c67-5420-a00a-3d7c92640de7', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-30ad-5420-a00a-3d7c92640de7', 0, 1801999612077);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 34, true)::text;
ALTER TABLE ONLY public.queuey_cursors
    ADD CONSTRAINT queuey_cursors_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_groups
    ADD CONSTRAINT queuey_groups_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_jobs
    ADD CONSTRAINT queuey_jobs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_limits
    ADD CONSTRAINT queuey_limits_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_once
    ADD CONSTRAINT queuey_once_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.queuey_outbox
    ADD CONSTRAINT queuey_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_schema
    ADD CONSTRAINT queuey_schema_pkey PRIMARY KEY (version);
ALTER TABLE ONLY public.queuey_tags
    ADD CONSTRAINT queuey_tags_pkey PRIMARY KEY (tagged, tag);
CREATE INDEX queuey_groups_check ON public.queuey_groups USING btree (check_at);
CREATE INDEX queuey_groups_expiry ON public.queuey_groups USING btree (expires_at);
CREATE INDEX queuey_jobs_expiry ON public.queuey_jobs USING btree (expires_at);
CREATE INDEX queuey_jobs_group ON public.queuey_jobs USING btree (group_id, id) WHERE (group_id > ''::text);
CREATE INDEX queuey_limits_check ON public.queuey_limits USING btree (check_at);
CREATE INDEX queuey_once_expiry ON public.queuey_once USING btree (expires_at);
CREATE INDEX queuey_once_holder ON public.queuey_once USING btree (job_id) WHERE (key_mode IS NOT NULL);
CREATE INDEX queuey_outbox_due ON public.queuey_outbox USING btree (due_at, id);
CREATE INDEX queuey_tags_check ON public.queuey_tags USING btree (check_at);
CREATE INDEX queuey_tags_place ON public.queuey_tags USING btree (tag, place);
CREATE TRIGGER queuey_outbox_notify AFTER INSERT ON public.queuey_outbox FOR EACH STATEMENT EXECUTE FUNCTION public.queuey_outbox_notify();
