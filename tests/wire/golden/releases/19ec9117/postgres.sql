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
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-de95-727b-9768-1828de83f095', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-df7d-778d-90fc-a0e38ee0dcfd', 'office.task', '', 'failed', '{"job_id":"e4746ed2-969b-5b81-8003-f8dcefb042ec","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407656829,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-df7d-778d-90fc-a0e38ee0dcfd"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"06d146da-0406-56f9-9728-a4082cc5c5cd","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407656829,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-df7d-778d-90fc-a0e38ee0dcfd"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407656861, 1799494056862, 9223372036854775807, 1800012457135);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-df2f-7108-8b5f-46e6b2a3c209', 'office.task', '', 'running', '{"job_id":"0d122190-caaf-55b8-a54c-28392bc34f37","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407656750,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-df2f-7108-8b5f-46e6b2a3c209"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407656801, 1799494056802, 1799494056802, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-df7d-778d-90fc-a0e42d338ff0', '01a2f50d-df7d-778d-90fc-a0e38ee0dcfd', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407657047,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407657047, 9223372036854775807, '=', '', '', 1799407656838, 1799407656991, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-de77-765b-86f0-1ce012237d9d', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407686640, 1, 2, 1799407656662, 1800012456663, '=', '', '', 1799407656569, 1799407656639, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-df2f-7108-8b5f-46e7a248d086', '01a2f50d-df2f-7108-8b5f-46e6b2a3c209', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407686862, -1, -1, 1799407657093, 9223372036854775807, '=', '', '', 1799407656772, 1799407656861, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-de95-727b-9768-1828de83f095', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407656718,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407722719, 1, 2, 1799407656718, 1807183656602, '=', '', '', 1799407656602, 1799407656704, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-debb-7272-8a6a-bd1bd8dd52a1', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407722719, 1, 2, 1799407656718, 1807183656636, '=', '', '', 1799407656636, 1799407656704, '', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-df20-742f-876b-e85f3a5207d7', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407656737, -1, -1, 1799407656737, 1807183656737, '=', '', '["urgent"]', 1799407656737, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-dfe3-7320-8337-2d572d4db032', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407687111, -1, -1, 1799407657110, 1807183656934, '=', '', '', 1799407656934, 1799407657110, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-defe-7618-98a9-9bbf22b4aff5', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407656781,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407656781, 1800012456782, '=', '', '', 1799407656708, 1799407656773, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-dfc9-74c6-b740-a943d89452d1', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407656906, -1, -1, 1799407656906, 1807183656906, '=', '', '', 1799407656906, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-df2f-7108-8b5f-46e87c968dd1', '01a2f50d-df2f-7108-8b5f-46e6b2a3c209', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407656977,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407722978, -1, -1, 1799407656977, 9223372036854775807, '=', '', '', 1799407656772, 1799407656895, '', '');
INSERT INTO public.queuey_jobs VALUES ('819535e3-df74-5f71-8a7d-c972785b6294', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407657127, -1, -1, 1799407657127, 1807183657116, '=', '819535e3-df74-5f71-8a7d-c972785b6294', '', 1799407657116, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('61cafa2d-1687-59b2-8205-70d5b177d4ff', '01a2f50d-df2f-7108-8b5f-46e6b2a3c209', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407687111, -1, -1, 1799407657247, 9223372036854775807, '=', '61cafa2d-1687-59b2-8205-70d5b177d4ff', '', 1799407656977, 1799407657110, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-dec8-76ed-bb07-a08d8ede2f5b', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407687650, 1, 2, 1799407657649, 1807183656660, '=', '', '', 1799407656660, 1799407656704, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-e01e-75d3-9e1b-8cf7154159b3', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407656994, -1, -1, 1799407656994, 1807183656994, '=', '', '', 1799407656994, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('58eb34d9-8a1c-5a60-814a-6de105d9b87e', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407661387,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407661387, 1800012461388, '=', '58eb34d9-8a1c-5a60-814a-6de105d9b87e', '', 1799407661225, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-e02d-71a1-875c-6ab5409665b9', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407658345,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407658345, 1800012458346, '=', '', '', 1799407657006, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-e03e-7314-ae48-b8340e4bc784', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407657247,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407723248, 1, 2, 1799407657247, 1807183657025, '=', '', '', 1799407657025, 1799407657110, '', '');
INSERT INTO public.queuey_jobs VALUES ('e9008f75-a121-5986-bef2-762e4cb8f916', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407658215,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407658215, 1800012458216, '=', 'e9008f75-a121-5986-bef2-762e4cb8f916', '', 1799407658071, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407658390, -1, -1, 1799407658390, 1807183658390, '=', '00000000-0000-4000-8000-000000000001', '', 1799407658390, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-e5c0-70b6-adbd-b59d5d351618', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407724436, -1, -1, 1799407658501, 1807183724436, '=', '', '', 1799407658501, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('0c3f01a5-905e-577e-8019-9c02585e5574', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407659175,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407659175, 1800012459176, '=', '0c3f01a5-905e-577e-8019-9c02585e5574', '', 1799407659077, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('536df8d0-f2e0-5522-9a53-341a3e18342f', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407660056,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407660056, 1800012460057, '=', '536df8d0-f2e0-5522-9a53-341a3e18342f', '', 1799407660034, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407663194,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407663194, 1800012463195, '=', 'bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 1799407663090, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-efcc-7147-906b-5f5bdf2da5ba', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407691300, 1, 2, 1799407661590, 1800012461591, '=', '', '', 1799407661007, 1799407661299, '', '');
INSERT INTO public.queuey_jobs VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407662396,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407662396, 1800012462397, '=', '8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 1799407662209, 0, '7574141514587275264', '');
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407716974);
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-dfe3-7320-8337-2d572d4db032:1:1799407657155:1799407687156:0:0 ', 1799407672155);
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407717247);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af51924f2118f65fc65b6f', '01a2f50d-d5d5-72f8-961c-8f4314be5878', '00000000-0000-0000-0000-000000000000', 1799407684362, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:e963032a-c90f-5455-9749-dc56aa408509', '01a2f50d-dea1-7501-9623-0351bc061f26', '01a2f50d-de5c-7488-9cd7-6597a61e58de', 1799407686627, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:e8ba3278-ab12-5a27-82c4-dab40d13a68a', '01a2f50d-de71-7602-8a1e-009d0e33165b', '01a2f50d-de39-74fe-a14b-2426add76564', 1800012456641, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:98060178-b282-5fbd-a252-c7c0600d6483', '0000f50d-debf-840c-8073-930bf812ca95', '01a2f50d-de44-7384-8774-6c645c4d82b9', 1800012456642, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:1e135d8a-13bc-52e4-9c57-f37b36de7bcc', '01a2f50d-dfbe-74b8-b3ed-d75158276e17', '01a2f50d-df2f-7108-8b5f-46e7a248d086', 1801999656932, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:f142fec6-e06a-55c5-b184-b780067288f3', '01a2f50d-e09b-7146-92b8-64e9bf1ce429', '06d146da-0406-56f9-9728-a4082cc5c5cd', 1800012457128, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-e0fc-70c5-9775-2c11d4cd995c', '819535e3-df74-5f71-8a7d-c972785b6294', 1799494057214, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-e52f-87a5-9b06-85838d6324a7', '00000000-0000-4000-8000-000000000001', 1800098858302, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-e53f-75e1-be61-df9a2ffdb147', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:1957f2ab-697c-5d31-9ae2-a7aa4724fb1b', '01a2f50d-e561-7250-b8c7-ada79f9a4bc1', '00000000-0000-4000-8000-000000000001', 1800098857026, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-e587-8701-909b-eaac1d3f7539', '00000000-0000-4000-8000-000000000001', 1799494058378, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407658377, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-e58b-7542-aee5-6b43c62a6bef', '01a2f50d-e02d-71a1-875c-6ab5409665b9', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-e5d1-852d-a445-1132320c99d0', '01a2f50d-e5c0-70b6-adbd-b59d5d351618', 1799494124454, '', 'office.import', 'office.work', 'price', 1799407724454, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-e5d6-7675-a4e3-da8a3072c5b0', '01a2f50d-e03e-7314-ae48-b8340e4bc784', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-e5d8-7544-87a0-18fbaec96df5', '01a2f50d-e5c0-70b6-adbd-b59d5d351618', 1800098924480, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('outdated:33379bb1-f4cc-5bb1-97eb-e3c1c6b10669', '01a2f50d-e5f0-753e-af17-7824b2091c82', '01a2f50d-e5c0-70b6-adbd-b59d5d351618', 1800098924490, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:33379bb1-f4cc-5bb1-97eb-e3c1c6b10669', '01a2f50d-e5fc-72ae-a0fc-e5b3a8658d04', '01a2f50d-e5c0-70b6-adbd-b59d5d351618', 1800098924494, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-e64a-868b-9022-51c8458487fb', '01a2f50d-e60d-731f-acf7-077d7f6f74d0', 1799407724579, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50d-e848-77bc-adbc-613d93f5ef00', '01a2f50d-e848-77bc-adbc-6139086a67eb', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-e91e-73cb-869a-c502ec2a66fe', '01a2f50d-e91e-73cb-869a-c501fd7a40fd', 1799407725296, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-eb55-8142-985f-30460a64dea9', '01a2f50d-eb55-7142-985f-3044c087691f', 1799494059890, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-eb55-7142-985f-3048125aaa03', '01a2f50d-eb55-7142-985f-3044c087691f', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-eb7b-818d-ba46-380787795e43', '01a2f50d-eb7b-718d-ba46-3805af06ee27', 1799494125916, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-eb7b-718d-ba46-380900068d8d', '01a2f50d-eb7b-718d-ba46-3805af06ee27', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50d-eb98-8174-992a-878c047771ca', '01a2f50d-eb98-7174-992a-878af3a71cb9', 1799494125938, '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-eb98-7174-992a-878ea8b877f8', '01a2f50d-eb98-7174-992a-878af3a71cb9', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:65327955-eda4-50ad-8987-c3bc29bee79b', '01a2f50d-eb91-7038-9bba-64b7837f9477', '01a2f50d-eb55-7142-985f-3044c087691f', 1800012459940, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-ebad-8266-ac8f-c65e0d4ad409', '01a2f50d-ebad-7266-ac8f-c65cc2ba0afd', 1799580459955, '', 'office.task', 'office.work', 'task debounced', 1799407725955, 1799494059955, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-ebad-7266-ac8f-c66084df981d', '01a2f50d-ebad-7266-ac8f-c65cc2ba0afd', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-efa8-85bc-95b0-4558cb7241cf', '01a2f50d-efa8-75bc-95b0-4556d148efe6', 1799494060976, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-efa8-75bc-95b0-455a18f3bea5', '01a2f50d-efa8-75bc-95b0-4556d148efe6', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-efcd-81c5-8c93-3c48c31b9c88', '01a2f50d-efcc-7147-906b-5f5bdf2da5ba', 1799494061023, '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50d-efcd-71c5-8c93-3c4acde79bfe', '01a2f50d-efcc-7147-906b-5f5bdf2da5ba', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:2764b327-c38b-5532-ae7b-99eb4c7dc6ef', '01a2f50d-f02d-70cd-ae19-f91d709765cd', '01a2f50d-efa8-75bc-95b0-4556d148efe6', 1799407691109, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:2764b327-c38b-5532-ae7b-99eb4c7dc6ef', '01a2f50d-f02d-70cd-ae19-f91d709765cd', '01a2f50d-efa8-75bc-95b0-4556d148efe6', 1800012461576, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:06e4eb74-f7c3-5049-a0b6-a605227b8004', '01a2f50d-f08b-7570-b93e-3a73fc6dd94e', '01a2f50d-efcc-7147-906b-5f5bdf2da5ba', 1799407692213, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50d-dfc9-74c6-b740-a943d89452d1","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407656906,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (31, 1799407725916, 0, '{"job_id":"01a2f50d-eb7b-718d-ba46-3805af06ee27","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407659900,"deferrals":0,"priority":0,"due_at_ms":1799407725900,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (17, 6380560476912322559, 0, '{"job_id":"01a2f50d-e01e-75d3-9e1b-8cf7154159b3","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407656991,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (21, 7574141514587277311, 0, '{"job_id":"819535e3-df74-5f71-8a7d-c972785b6294","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407657021,"deferrals":0,"priority":0,"due_at_ms":1799407657000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (23, 1799407724497, 0, '{"job_id":"01a2f50d-e5c0-70b6-adbd-b59d5d351618","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407658433,"deferrals":0,"priority":0,"due_at_ms":1799407724434,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 1799407725297, 0, '{"job_id":"01a2f50d-e91e-73cb-869a-c501fd7a40fd","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407659081,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (27, 1799407692779, 0, '{"job_id":"01a2f50d-eb01-70f4-902f-a0333119da18","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407659778,"deferrals":0,"priority":0,"due_at_ms":1799407692778,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (28, 1799407725806, 0, '{"job_id":"01a2f50d-eb1b-73ea-9dca-717325d8b8d3","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407659804,"deferrals":0,"priority":0,"due_at_ms":1799407725804,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (32, 1799407725938, 0, '{"job_id":"01a2f50d-eb98-7174-992a-878af3a71cb9","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407659929,"deferrals":0,"priority":0,"due_at_ms":1799407725929,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (33, 1799407725955, 0, '{"job_id":"01a2f50d-ebad-7266-ac8f-c65cc2ba0afd","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407659950,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 1799407725832, 0, '{"job_id":"01a2f50d-eb36-7547-be44-bd48fea49d03","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407659831,"deferrals":0,"priority":0,"due_at_ms":1799407725831,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_tags VALUES ('01a2f50d-df20-742f-876b-e85f3a5207d7', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-df20-742f-876b-e85f3a5207d7', 1799407656737, 1801999656737);
INSERT INTO public.queuey_tags VALUES ('61cafa2d-1687-59b2-8205-70d5b177d4ff', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-e011-59b2-8205-70d5b177d4ff', 0, 1801999656977);
INSERT INTO public.queuey_tags VALUES ('819535e3-df74-5f71-8a7d-c972785b6294', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-e09c-5f71-8a7d-c972785b6294', 0, 1801999657116);
INSERT INTO public.queuey_tags VALUES ('e9008f75-a121-5986-bef2-762e4cb8f916', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-e457-5986-bef2-762e4cb8f916', 0, 1801999658071);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-e596-4000-8000-000000000001', 0, 1801999658390);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407658262, 1802086058412);
INSERT INTO public.queuey_tags VALUES ('0c3f01a5-905e-577e-8019-9c02585e5574', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-e845-577e-8019-9c02585e5574', 0, 1801999659077);
INSERT INTO public.queuey_tags VALUES ('536df8d0-f2e0-5522-9a53-341a3e18342f', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-ec02-5522-9a53-341a3e18342f', 0, 1801999660034);
INSERT INTO public.queuey_tags VALUES ('58eb34d9-8a1c-5a60-814a-6de105d9b87e', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f0a9-5a60-814a-6de105d9b87e', 0, 1801999661225);
INSERT INTO public.queuey_tags VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f481-5d04-b9ae-45cd84613997', 0, 1801999662209);
INSERT INTO public.queuey_tags VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f7f2-5285-8a57-36c8535bfa94', 0, 1801999663090);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 35, true)::text;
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
