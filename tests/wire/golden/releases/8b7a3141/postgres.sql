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
CREATE TABLE public.queuey_leaders (
    name text NOT NULL COLLATE pg_catalog."C",
    relay text NOT NULL,
    has_broker bigint NOT NULL,
    hears_commits bigint NOT NULL,
    expires_at bigint NOT NULL,
    delayed_rows text NOT NULL
);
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
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-ee90-763b-a53a-14436e38acbc', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-efb8-7643-8d5c-e3fb037f2e36', 'office.task', '', 'failed', '{"job_id":"16c4d3e2-a16f-57fd-9908-53f19d894232","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407660975,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-efb8-7643-8d5c-e3fb037f2e36"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"d8f80648-a3a6-551e-a103-63f65703a7c2","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407660975,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-efb8-7643-8d5c-e3fb037f2e36"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407661054, 1799494061055, 9223372036854775807, 1800012462383);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-ef81-7747-a83a-2e217f1a47b9', 'office.task', '', 'running', '{"job_id":"d873ce3f-93fb-5807-a0d2-aecd011d5b9a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407660928,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-ef81-7747-a83a-2e217f1a47b9"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407660950, 1799494060951, 1799494060951, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-efb9-70af-bf2e-843bc408a5e6', '01a2f50d-efb8-7643-8d5c-e3fb037f2e36', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407661488,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407661488, 9223372036854775807, '=', '', '', 1799407661004, 1799407661222, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ee58-775c-ae98-54f8854a4e97', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407690718, 1, 2, 1799407660725, 1800012460726, '=', '', '', 1799407660634, 1799407660717, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-eedd-702f-88ab-b6dbe6c3163f', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407726875, 1, 2, 1799407660874, 1807183660777, '=', '', '', 1799407660777, 1799407660837, '', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ee90-763b-a53a-14436e38acbc', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407660893,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407726894, 1, 2, 1799407660893, 1807183660705, '=', '', '', 1799407660705, 1799407660837, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ef62-74ff-8592-930ebebefa58', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407660902, -1, -1, 1799407660902, 1807183660902, '=', '', '["urgent"]', 1799407660902, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ef3c-708a-b7bd-7fa215f1ffd5', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407660944,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407660944, 1800012460945, '=', '', '', 1799407660862, 1799407660930, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-f0d2-71da-b7a7-db6d0c4b9901', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407661268, -1, -1, 1799407661268, 1807183661268, '=', '', '', 1799407661268, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('a5cd58f7-62ca-5b07-b71f-0d9e533b762d', '01a2f50d-ef81-7747-a83a-2e217f1a47b9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407692312, -1, -1, 1799407662611, 9223372036854775807, '=', 'a5cd58f7-62ca-5b07-b71f-0d9e533b762d', '', 1799407661609, 1799407662311, '', '');
INSERT INTO public.queuey_jobs VALUES ('2c232a99-2288-5d70-a6f0-c9335f3c2462', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407666123,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407666123, 1800012466124, '=', '2c232a99-2288-5d70-a6f0-c9335f3c2462', '', 1799407666038, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-f14d-77de-9ef5-0df8d6b39197', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407661390, -1, -1, 1799407661390, 1807183661390, '=', '', '', 1799407661390, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ef81-7747-a83a-2e23357940e2', '01a2f50d-ef81-7747-a83a-2e217f1a47b9', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407661488,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407727489, -1, -1, 1799407661488, 9223372036854775807, '=', '', '', 1799407660936, 1799407661222, '', '');
INSERT INTO public.queuey_jobs VALUES ('58eb34d9-8a1c-5a60-814a-6de105d9b87e', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407661677, -1, -1, 1799407661677, 1807183661584, '=', '58eb34d9-8a1c-5a60-814a-6de105d9b87e', '', 1799407661584, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ef16-7303-8f92-837a86c84612', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407691798, 1, 2, 1799407661797, 1807183660824, '=', '', '', 1799407660824, 1799407660930, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-ef81-7747-a83a-2e22518d46e4', '01a2f50d-ef81-7747-a83a-2e217f1a47b9', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407691223, -1, -1, 1799407661797, 9223372036854775807, '=', '', '', 1799407660936, 1799407661222, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-f113-7688-a6b6-b30f7daf5dd3', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407691886, -1, -1, 1799407661885, 1807183661333, '=', '', '', 1799407661333, 1799407661885, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407663287,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407663287, 1800012463288, '=', 'bd02a07d-efaa-5285-8a57-36c8535bfa94', '', 1799407663127, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-f21b-74ca-bd11-9830f6044344', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407662257,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407728258, 1, 2, 1799407662257, 1807183661609, '=', '', '', 1799407661609, 1799407661885, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-f19c-7217-ad4d-4bb4017a0054', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407663729,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407663729, 1800012463730, '=', '', '', 1799407661491, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('7df11b89-c965-5df5-9baa-e4f25507e7c9', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407665113,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407665113, 1800012465114, '=', '7df11b89-c965-5df5-9baa-e4f25507e7c9', '', 1799407665062, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407662437,"message":"an earlier run of its schedule is still running"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407662437, 1800012462438, '=', '8cec751e-ddc5-5d04-b9ae-45cd84613997', '', 1799407662322, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('5a979ba6-cb81-5c46-86e5-66aa01896196', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407664250,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407664250, 1800012464251, '=', '5a979ba6-cb81-5c46-86e5-66aa01896196', '', 1799407664125, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407663757, -1, -1, 1799407663757, 1807183663757, '=', '00000000-0000-4000-8000-000000000001', '', 1799407663757, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-fab9-7138-9d6d-09e692bb9abc', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407729803, -1, -1, 1799407663947, 1807183729803, '=', '', '', 1799407663947, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50e-0466-7397-b6f2-997a45981aa7', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407696322, 1, 2, 1799407666409, 1800012466410, '=', '', '', 1799407666279, 1799407666321, '', '');
INSERT INTO public.queuey_jobs VALUES ('3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407667378,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407667378, 1800012467379, '=', '3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '', 1799407667133, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('b58f597d-c74c-5181-a9be-a9ead027a0af', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407668319,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407668319, 1800012468320, '=', 'b58f597d-c74c-5181-a9be-a9ead027a0af', '', 1799407668192, 0, '7574141514587275264', '');
INSERT INTO public.queuey_leaders VALUES ('a4be5eb6-92d6-57ec-91e1-f4e266ac4143', '01a2f50d-e3fb-768a-963e-727cbe9c1084', 1, 1, 1799407674340, '');
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407721422);
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-f113-7688-a6b6-b30f7daf5dd3:1:1799407661924:1799407691925:0:0 ', 1799407676924);
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407722438);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af519299d16b40c73a5f3f', '01a2f50d-e953-776b-8677-dea79ececb6b', '00000000-0000-0000-0000-000000000000', 1799407689365, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:7f928845-e5b8-5dd4-b85d-2216f69bf266', '01a2f50d-ee62-775e-ab98-08b3b9a41222', '01a2f50d-ee35-736b-957c-cc6e42a7ed32', 1799407690644, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:8cb9c3ad-ba05-55d9-89a6-f57e12ee2818', '01a2f50d-ee3a-7542-89d0-d9c07f6f0986', '01a2f50d-ee11-7792-854b-18416b249cea', 1800012460655, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:f6048575-273f-5b76-9dad-7be6e357732d', '0000f50d-ee88-8780-b313-f65099fe3db1', '01a2f50d-ee1c-77a7-a7a5-c6c8a8bf8879', 1800012460691, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:89333aff-e3e5-5419-8dae-5d8dea7e7696', '01a2f50d-f17d-74ea-a1bd-36bc493e2105', '01a2f50d-ef81-7747-a83a-2e22518d46e4', 1801999661589, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-f2d7-736e-bb2a-e2e478f523bc', '58eb34d9-8a1c-5a60-814a-6de105d9b87e', 1799494061868, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:6c96b86d-ecfb-5001-91cf-9894b01fd8c2', '01a2f50d-f3f2-77d0-95fa-ddba6204c779', 'd8f80648-a3a6-551e-a103-63f65703a7c2', 1800012462277, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-fa0c-856d-8941-43193077ca9d', '00000000-0000-4000-8000-000000000001', 1800098863662, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:15ee76f6-6d10-5fd3-9cc0-17eff6353294', '01a2f50d-fa6a-737e-a9d9-ef5c5a370bef', '00000000-0000-4000-8000-000000000001', 1800098861528, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-fa7a-80b4-b90e-cc172e984373', '00000000-0000-4000-8000-000000000001', 1799494063739, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407663738, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-facc-84c5-bfbd-1688d1c330e3', '01a2f50d-fab9-7138-9d6d-09e692bb9abc', 1799494129833, '', 'office.import', 'office.work', 'price', 1799407729833, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-faf5-724e-aabc-b393e4491f48', '01a2f50d-fab9-7138-9d6d-09e692bb9abc', 1800098929919, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('outdated:5ecdec44-908a-55de-a9db-dfa7004bb46a', '01a2f50d-fb44-749f-a935-5495c415da52', '01a2f50d-fab9-7138-9d6d-09e692bb9abc', 1800098929941, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:5ecdec44-908a-55de-a9db-dfa7004bb46a', '01a2f50d-fb46-7198-824f-69024822f1d6', '01a2f50d-fab9-7138-9d6d-09e692bb9abc', 1800098929943, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-fbfa-87c4-831d-9ac1bd103402', '01a2f50d-fb55-7630-885b-81a7caedc111', 1799407730128, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-fe37-73eb-9e15-5211380a154e', '01a2f50d-fe37-73eb-9e15-52107a714fb4', 1799407730697, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-002f-841a-8435-42090ad48f91', '01a2f50e-002f-741a-8435-4207fe305914', 1799494065208, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-0039-804a-b03a-66efe1beda63', '01a2f50e-0039-704a-b03a-66ed8af5d54a', 1799494131223, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-0049-85e9-9d82-5f1070620c27', '01a2f50e-0049-75e9-9d82-5f0ef0f04619', 1799494131238, '', 'office.task', 'office.work', 'task until its start', 1799407731238, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('done:ec840b86-26e0-5ec3-893a-3432d6375c0a', '01a2f50e-0048-7646-b538-596bd01b5906', '01a2f50e-002f-741a-8435-4207fe305914', 1800012465241, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-005e-82b0-bb99-e33b024ecf58', '01a2f50e-005d-77da-89d6-e32a0ff21da9', 1799580465254, '', 'office.task', 'office.work', 'task debounced', 1799407731254, 1799494065254, 'until_started');
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50e-0454-856f-a5d7-ae0e12096943', '01a2f50e-0453-7661-bb59-025385d26aa5', 1799494066269, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50e-0466-8397-b6f2-997c92f15f99', '01a2f50e-0466-7397-b6f2-997a45981aa7', 1799494066288, '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('done:3dffcdec-e560-5496-a3d9-39a3dc94bad4', '01a2f50e-048b-7275-8c49-4a2c4537e66c', '01a2f50e-0453-7661-bb59-025385d26aa5', 1800012466410, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50e-0466-8397-b6f2-997c92f15f99', '01a2f50e-0466-7397-b6f2-997a45981aa7', 1799494066291, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50e-0454-856f-a5d7-ae0e12096943', '01a2f50e-0453-7661-bb59-025385d26aa5', 1799494066271, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:541d5b1c-0cd0-568e-8ce4-767289659e51', '01a2f50e-048b-7275-8c49-4a2d54126049', '01a2f50e-0466-7397-b6f2-997a45981aa7', 1799407697443, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50d-f0d2-71da-b7a7-db6d0c4b9901","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407661267,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (31, 1799407731223, 0, '{"job_id":"01a2f50e-0039-704a-b03a-66ed8af5d54a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407665210,"deferrals":0,"priority":0,"due_at_ms":1799407731210,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (16, 6380560476912322559, 0, '{"job_id":"01a2f50d-f14d-77de-9ef5-0df8d6b39197","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407661390,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (21, 7574141514587277311, 0, '{"job_id":"58eb34d9-8a1c-5a60-814a-6de105d9b87e","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407661002,"deferrals":0,"priority":0,"due_at_ms":1799407661000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (23, 1799407729947, 0, '{"job_id":"01a2f50d-fab9-7138-9d6d-09e692bb9abc","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407663802,"deferrals":0,"priority":0,"due_at_ms":1799407729802,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 1799407730698, 0, '{"job_id":"01a2f50d-fe37-73eb-9e15-52107a714fb4","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407664602,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (27, 1799407698182, 0, '{"job_id":"01a2f50e-001c-70c4-98ef-0b2fc6110c6e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407665181,"deferrals":0,"priority":0,"due_at_ms":1799407698181,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (28, 1799407731188, 0, '{"job_id":"01a2f50e-0021-7791-8ce0-8475dbd0b058","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407665186,"deferrals":0,"priority":0,"due_at_ms":1799407731186,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 1799407731195, 0, '{"job_id":"01a2f50e-0025-7435-a93b-70960c082bb2","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407665190,"deferrals":0,"priority":0,"due_at_ms":1799407731190,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (32, 1799407731238, 0, '{"job_id":"01a2f50e-0049-75e9-9d82-5f0ef0f04619","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407665226,"deferrals":0,"priority":0,"due_at_ms":1799407731226,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (33, 1799407731254, 0, '{"job_id":"01a2f50e-005d-77da-89d6-e32a0ff21da9","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407665246,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (36, 1799407671515, 0, '{"job_id":"01a2f50e-0453-7661-bb59-025385d26aa5","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407666260,"deferrals":0,"priority":0,"metadata":{"queuey.unique":"unique:b905cb07-6da4-5bf9-9a26-4c09f560129d"},"payload":{"case":{"name":"task locked","plan":"Locked"}},"started":true}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_schema VALUES (5);
INSERT INTO public.queuey_tags VALUES ('01a2f50d-ef62-74ff-8592-930ebebefa58', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-ef62-74ff-8592-930ebebefa58', 1799407660899, 1801999660902);
INSERT INTO public.queuey_tags VALUES ('a5cd58f7-62ca-5b07-b71f-0d9e533b762d', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f229-5b07-b71f-0d9e533b762d', 0, 1801999661609);
INSERT INTO public.queuey_tags VALUES ('58eb34d9-8a1c-5a60-814a-6de105d9b87e', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f210-5a60-814a-6de105d9b87e', 0, 1801999661584);
INSERT INTO public.queuey_tags VALUES ('8cec751e-ddc5-5d04-b9ae-45cd84613997', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f4f2-5d04-b9ae-45cd84613997', 0, 1801999662322);
INSERT INTO public.queuey_tags VALUES ('bd02a07d-efaa-5285-8a57-36c8535bfa94', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-f817-5285-8a57-36c8535bfa94', 0, 1801999663127);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-fa8d-4000-8000-000000000001', 0, 1801999663757);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407663600, 1802086063774);
INSERT INTO public.queuey_tags VALUES ('5a979ba6-cb81-5c46-86e5-66aa01896196', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-fbfd-5c46-86e5-66aa01896196', 0, 1801999664125);
INSERT INTO public.queuey_tags VALUES ('7df11b89-c965-5df5-9baa-e4f25507e7c9', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-ffa6-5df5-9baa-e4f25507e7c9', 0, 1801999665062);
INSERT INTO public.queuey_tags VALUES ('2c232a99-2288-5d70-a6f0-c9335f3c2462', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-0376-5d70-a6f0-c9335f3c2462', 0, 1801999666038);
INSERT INTO public.queuey_tags VALUES ('3becf39a-c8f5-5af3-b7a8-88d34b4d5723', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-07bd-5af3-b7a8-88d34b4d5723', 0, 1801999667133);
INSERT INTO public.queuey_tags VALUES ('b58f597d-c74c-5181-a9be-a9ead027a0af', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-0be0-5181-a9be-a9ead027a0af', 0, 1801999668192);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 36, true)::text;
ALTER TABLE ONLY public.queuey_cursors
    ADD CONSTRAINT queuey_cursors_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_groups
    ADD CONSTRAINT queuey_groups_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_jobs
    ADD CONSTRAINT queuey_jobs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_leaders
    ADD CONSTRAINT queuey_leaders_pkey PRIMARY KEY (name);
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
