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
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-1bf9-7587-8368-5391b3adf5e5', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-1e94-77cb-8453-225f718c4834', 'office.task', '', 'failed', '{"job_id":"8b056dba-6116-5f64-a22b-6825881920a8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607382,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1e94-77cb-8453-225f718c4834"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"1a31c45f-a2ab-5f9c-a90b-553d655665f7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607382,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1e94-77cb-8453-225f718c4834"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407607613, 1799494007614, 9223372036854775807, 1800012408176);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-1dd6-7073-a44f-e3e13f309bb6', 'office.task', '', 'running', '{"job_id":"480635c9-0a9e-53fe-8ab6-55c0d348fe1c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607238,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-1dd6-7073-a44f-e3e13f309bb6"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407607330, 1799494007331, 1799494007331, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1dd6-7073-a44f-e3e3f32e7473', '01a2f50d-1dd6-7073-a44f-e3e13f309bb6', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407607724,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407673725, -1, -1, 1799407607724, 9223372036854775807, '=', '', '', 1799407607271, 1799407607581, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1bc5-7062-934e-ba5ed3379674', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407636859, 1, 2, 1799407606889, 1800012406890, '=', '', '', 1799407606729, 1799407606858, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1fcc-739a-9957-39381895533e', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607771, -1, -1, 1799407607771, 1807183607771, '=', '', '', 1799407607771, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1c48-77cc-a676-f7b7149d6928', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407673118, 1, 2, 1799407607117, 1807183606859, '=', '', '', 1799407606859, 1799407607057, '', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1d71-735c-b103-8c0c5295ffeb', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407607154, -1, -1, 1799407607154, 1807183607154, '=', '', '["urgent"]', 1799407607154, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1bf9-7587-8368-5391b3adf5e5', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407607239,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407673240, 1, 2, 1799407607239, 1807183606779, '=', '', '', 1799407606779, 1799407607057, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1d15-7054-9996-afe5ce5b5719', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407607351,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407607351, 1800012407352, '=', '', '', 1799407607062, 1799407607298, '', '');
INSERT INTO public.queuey_jobs VALUES ('72867774-e416-5578-b718-5b3009342687', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607396, -1, -1, 1799407607396, 1807183607330, '=', '72867774-e416-5578-b718-5b3009342687', '', 1799407607330, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('6178e2e7-3f68-5253-ad62-31d21cbca812', '01a2f50d-1dd6-7073-a44f-e3e13f309bb6', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407638059, -1, -1, 1799407608131, 9223372036854775807, '=', '6178e2e7-3f68-5253-ad62-31d21cbca812', '', 1799407607771, 1799407608058, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1f6d-7500-b639-643078b6630c', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407607672, -1, -1, 1799407607672, 1807183607672, '=', '', '', 1799407607672, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1e95-779c-b05e-fbe305710fb4', '01a2f50d-1e94-77cb-8453-225f718c4834', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407607879,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407607879, 9223372036854775807, '=', '', '', 1799407607516, 1799407607726, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1dd6-7073-a44f-e3e2741bb892', '01a2f50d-1dd6-7073-a44f-e3e13f309bb6', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407637582, -1, -1, 1799407607978, 9223372036854775807, '=', '', '', 1799407607271, 1799407607581, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1fa2-7664-b9e8-a4e75ddcff2f', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407637999, -1, -1, 1799407607998, 1807183607717, '=', '', '', 1799407607717, 1799407607998, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('e9dc915a-2c67-5420-a00a-3d7c92640de7', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407612214,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407612214, 1800012412215, '=', 'e9dc915a-2c67-5420-a00a-3d7c92640de7', '', 1799407612127, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-2054-722c-afe0-843142bb8f44', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407608131,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407674132, 1, 2, 1799407608131, 1807183607908, '=', '', '', 1799407607908, 1799407608058, '', '');
INSERT INTO public.queuey_jobs VALUES ('5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407608251,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407608251, 1800012408252, '=', '5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '', 1799407608171, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-1cc2-74e9-8f3a-04f193c9f95d', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407638379, 1, 2, 1799407608378, 1807183606999, '=', '', '', 1799407606999, 1799407607239, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-2014-7771-b0ab-de1664190a8e', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407609298,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407609298, 1800012409299, '=', '', '', 1799407607834, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('69e2396e-16eb-50af-8111-8dd19b980bd2', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407613102,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407613102, 1800012413103, '=', '69e2396e-16eb-50af-8111-8dd19b980bd2', '', 1799407613067, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407609333,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407609333, 1800012409334, '=', '1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '', 1799407609165, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('3c346571-29bc-5e19-b0a8-56a43f993bcc', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407610161,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407610161, 1800012410162, '=', '3c346571-29bc-5e19-b0a8-56a43f993bcc', '', 1799407610082, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407609366, -1, -1, 1799407609366, 1807183609366, '=', '00000000-0000-4000-8000-000000000001', '', 1799407609366, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('f96f9f2e-a22c-5154-9ed8-bf2497dd36bf', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407614042,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407614042, 1800012414043, '=', 'f96f9f2e-a22c-5154-9ed8-bf2497dd36bf', '', 1799407614020, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-264d-75ea-ac68-e3c96c2df3a6', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407675422, -1, -1, 1799407609558, 1807183675422, '=', '', '', 1799407609558, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407611123,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407611123, 1800012411124, '=', 'b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '', 1799407611077, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-301d-777d-8d9e-86c8792ece68', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407641992, 1, 2, 1799407612134, 1800012412135, '=', '', '', 1799407611934, 1799407611991, '', '');
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407667605);
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407667867);
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-1fa2-7664-b9e8-a4e75ddcff2f:1:1799407608011:1799407638012:0:0 ', 1799407623011);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192443ca765e6bf52f0', '01a2f50d-12b8-75a1-872e-b67f7cc14387', '00000000-0000-0000-0000-000000000000', 1799407634427, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:b941bb43-7998-5387-ab9c-64c359302ccb', '01a2f50d-1c31-75c7-8faa-c2950f352fee', '01a2f50d-1ba4-7773-b814-231d80c17f38', 1799407636863, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:e7f710bf-5f0a-5773-9309-eeb3f17a585e', '01a2f50d-1bcc-74ac-8412-e6271acf630a', '01a2f50d-1b74-705b-89fd-2c999192736f', 1800012406907, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:97c85629-b3e8-5262-b911-830c9d8cdb2a', '0000f50d-1cac-878c-85c9-ff29a446de96', '01a2f50d-1b8f-7273-a165-db188d6960da', 1800012406982, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-1eb2-74d5-9a8c-81fd777b7202', '72867774-e416-5578-b718-5b3009342687', 1799494007517, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:5113930a-732c-54ca-b833-d15a73a4d728', '01a2f50d-1f98-734d-9ee2-51d08fba60fc', '01a2f50d-1dd6-7073-a44f-e3e2741bb892', 1801999607738, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:17c79b7f-0d7d-5c79-87ba-09304ede1ebb', '01a2f50d-212b-77e0-a7f2-5280354196db', '1a31c45f-a2ab-5f9c-a90b-553d655665f7', 1800012408156, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-2561-83bc-a7d0-c7f09ad123db', '00000000-0000-4000-8000-000000000001', 1800098809198, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-2571-714e-a5d4-7cceed774476', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:4312189b-c959-5c5d-b9fc-0de566b6b7bb', '01a2f50d-25c8-76e3-a56d-fe38abd2dc07', '00000000-0000-4000-8000-000000000001', 1800098807871, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-25ed-83e7-beef-7985b0d16441', '00000000-0000-4000-8000-000000000001', 1799494009330, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407609329, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-25f1-77df-8d3d-27fa84959852', '01a2f50d-2014-7771-b0ab-de1664190a8e', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-2663-85b0-9891-dcfc2a4a1ecb', '01a2f50d-264d-75ea-ac68-e3c96c2df3a6', 1799494075466, '', 'office.import', 'office.work', 'price', 1799407675466, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-2681-756d-a83a-b9091992a56a', '01a2f50d-2054-722c-afe0-843142bb8f44', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-2685-710d-99d7-bd992b545265', '01a2f50d-264d-75ea-ac68-e3c96c2df3a6', 1800098875542, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('outdated:366b9224-8d30-52e4-8843-9b244c484bb2', '01a2f50d-26c9-72a3-a131-e9b652a95566', '01a2f50d-264d-75ea-ac68-e3c96c2df3a6', 1800098875546, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:366b9224-8d30-52e4-8843-9b244c484bb2', '01a2f50d-26c9-72a3-a131-e9b766f55eb7', '01a2f50d-264d-75ea-ac68-e3c96c2df3a6', 1800098875547, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-2740-84ea-9a01-997942a9b257', '01a2f50d-26e8-7384-923b-e479b165e11a', 1799407675670, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50d-2935-7195-84e6-31c0431502d9', '01a2f50d-2934-71be-a7dc-5b58feeba8e6', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-2982-7267-86b5-7c47a1b0291b', '01a2f50d-2982-7267-86b5-7c46938c95a9', 1799407676244, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-2b94-81aa-8c0e-7cc342c3ec98', '01a2f50d-2b8c-70fc-a24b-5fa505140316', 1799494010787, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-2b94-71aa-8c0e-7cc5018954d8', '01a2f50d-2b8c-70fc-a24b-5fa505140316', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:fd87acb0-2289-5599-9808-6831b1f34c0e', '01a2f50d-2bc9-758a-9572-8c5342200400', '01a2f50d-2b8c-70fc-a24b-5fa505140316', 1800012410832, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-2bc1-82a7-b0d1-9b2ba9cfacbe', '01a2f50d-2bc1-72a7-b0d1-9b295f81cafb', 1799494076843, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-2bc1-72a7-b0d1-9b2d0b666bf9', '01a2f50d-2bc1-72a7-b0d1-9b295f81cafb', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50d-2be5-867f-ad90-65e3a357b446', '01a2f50d-2be5-767f-ad90-65e194db9932', 1799494076868, '', 'office.task', 'office.work', 'task until its start', 1799407676868, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-2be5-767f-ad90-65e55184dd50', '01a2f50d-2be5-767f-ad90-65e194db9932', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-2c01-8321-b254-5acd61f0d9fd', '01a2f50d-2c01-7321-b254-5acb8bf00445', 1799580410885, '', 'office.task', 'office.work', 'task debounced', 1799407676885, 1799494010885, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-2c01-7321-b254-5acf3876966b', '01a2f50d-2c01-7321-b254-5acb8bf00445', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-2ffd-8739-9a57-45c4d67f2112', '01a2f50d-2ffd-7739-9a57-45c253fd470a', 1799494011922, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-2ffd-7739-9a57-45c65036c85c', '01a2f50d-2ffd-7739-9a57-45c253fd470a', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-301d-877d-8d9e-86ca770893f1', '01a2f50d-301d-777d-8d9e-86c8792ece68', 1799494011943, '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50d-301d-777d-8d9e-86cc799671f6', '01a2f50d-301d-777d-8d9e-86c8792ece68', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:e2688f77-9d08-5cc7-aa0c-d6c656673635', '01a2f50d-3056-7423-9494-3088ee06f3a9', '01a2f50d-2ffd-7739-9a57-45c253fd470a', 1800012412155, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-301d-877d-8d9e-86ca770893f1', '01a2f50d-301d-777d-8d9e-86c8792ece68', 1799494011947, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-2ffd-8739-9a57-45c4d67f2112', '01a2f50d-2ffd-7739-9a57-45c253fd470a', 1799494011927, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:e12086f2-a58f-5478-97bf-706211fc2de7', '01a2f50d-3056-7423-9494-3089900b7318', '01a2f50d-301d-777d-8d9e-86c8792ece68', 1799407642913, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 7574141514587277311, 0, '{"job_id":"72867774-e416-5578-b718-5b3009342687","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607009,"deferrals":0,"priority":0,"due_at_ms":1799407607000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (15, 6462115605337540607, 0, '{"job_id":"01a2f50d-1f6d-7500-b639-643078b6630c","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607662,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (31, 1799407676843, 0, '{"job_id":"01a2f50d-2bc1-72a7-b0d1-9b295f81cafb","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610818,"deferrals":0,"priority":0,"due_at_ms":1799407676818,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (18, 6380560476912322559, 0, '{"job_id":"01a2f50d-1fcc-739a-9957-39381895533e","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407607757,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (23, 1799407675559, 0, '{"job_id":"01a2f50d-264d-75ea-ac68-e3c96c2df3a6","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407609422,"deferrals":0,"priority":0,"due_at_ms":1799407675422,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 1799407676258, 0, '{"job_id":"01a2f50d-2982-7267-86b5-7c46938c95a9","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407610166,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (27, 1799407643736, 0, '{"job_id":"01a2f50d-2b6e-755a-a096-9dbe9ec85468","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610735,"deferrals":0,"priority":0,"due_at_ms":1799407643735,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (28, 1799407676748, 0, '{"job_id":"01a2f50d-2b78-70c2-b94f-c85de1d54fba","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610745,"deferrals":0,"priority":0,"due_at_ms":1799407676745,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (32, 1799407676868, 0, '{"job_id":"01a2f50d-2be5-767f-ad90-65e194db9932","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610854,"deferrals":0,"priority":0,"due_at_ms":1799407676854,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (33, 1799407676885, 0, '{"job_id":"01a2f50d-2c01-7321-b254-5acb8bf00445","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407610882,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 1799407676760, 0, '{"job_id":"01a2f50d-2b86-70be-aad4-180b29e1ba13","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407610759,"deferrals":0,"priority":0,"due_at_ms":1799407676759,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_tags VALUES ('01a2f50d-1d71-735c-b103-8c0c5295ffeb', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-1d71-735c-b103-8c0c5295ffeb', 1799407607154, 1801999607154);
INSERT INTO public.queuey_tags VALUES ('72867774-e416-5578-b718-5b3009342687', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-1e22-5578-b718-5b3009342687', 0, 1801999607330);
INSERT INTO public.queuey_tags VALUES ('6178e2e7-3f68-5253-ad62-31d21cbca812', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-1fdb-5253-ad62-31d21cbca812', 0, 1801999607771);
INSERT INTO public.queuey_tags VALUES ('5ff98c40-e344-5d37-b3b7-96cacaa46ae4', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-216b-5d37-b3b7-96cacaa46ae4', 0, 1801999608171);
INSERT INTO public.queuey_tags VALUES ('1ed63c78-6d4c-5bdd-a0ab-c116fc254b96', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-254d-5bdd-a0ab-c116fc254b96', 0, 1801999609165);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-2616-4000-8000-000000000001', 0, 1801999609366);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407609170, 1802086009410);
INSERT INTO public.queuey_tags VALUES ('3c346571-29bc-5e19-b0a8-56a43f993bcc', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-28e2-5e19-b0a8-56a43f993bcc', 0, 1801999610082);
INSERT INTO public.queuey_tags VALUES ('b53a6aec-4a24-5523-9f48-a54ba0c43cb7', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-2cc5-5523-9f48-a54ba0c43cb7', 0, 1801999611077);
INSERT INTO public.queuey_tags VALUES ('e9dc915a-2c67-5420-a00a-3d7c92640de7', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-30df-5420-a00a-3d7c92640de7', 0, 1801999612127);
INSERT INTO public.queuey_tags VALUES ('69e2396e-16eb-50af-8111-8dd19b980bd2', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-348b-50af-8111-8dd19b980bd2', 0, 1801999613067);
INSERT INTO public.queuey_tags VALUES ('f96f9f2e-a22c-5154-9ed8-bf2497dd36bf', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-3844-5154-9ed8-bf2497dd36bf', 0, 1801999614020);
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
