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
    check_at bigint NOT NULL,
    paused_until bigint DEFAULT 0 NOT NULL,
    pause_reason text DEFAULT ''::text NOT NULL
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
CREATE TABLE public.queuey_signals (
    id text NOT NULL COLLATE pg_catalog."C",
    job_id text NOT NULL COLLATE pg_catalog."C",
    owners text NOT NULL,
    name text NOT NULL,
    outcome text NOT NULL,
    sent_value text NOT NULL,
    sent_at bigint NOT NULL,
    deadline bigint NOT NULL,
    outbox_row bigint NOT NULL,
    check_at bigint NOT NULL
);
CREATE TABLE public.queuey_tags (
    tagged text NOT NULL COLLATE pg_catalog."C",
    tag text NOT NULL COLLATE pg_catalog."C",
    place text NOT NULL COLLATE pg_catalog."C",
    tagged_at bigint NOT NULL,
    check_at bigint NOT NULL
);
INSERT INTO public.queuey_cursors VALUES ('01a2ff21-a842-76e0-9474-89fd037a5838', 2, '');
INSERT INTO public.queuey_cursors VALUES ('01a2ff21-aabb-7680-9d3d-194eda2e4e59', 1, '"page 2"');
INSERT INTO public.queuey_cursors VALUES ('01a2ff21-a7cb-7740-ad21-32c725870eb1', 2, '');
INSERT INTO public.queuey_groups VALUES ('01a2ff21-aae1-7573-8a33-b3098a015457', 'office.task', '', 'running', '{"job_id":"28d7f34c-2a61-5fb4-a35a-44f453f02b08","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726241,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-aae1-7573-8a33-b3098a015457"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}},"exact_fields":true}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799576726248, 1799663126249, 1799663126249, 9223372036854775807);
INSERT INTO public.queuey_groups VALUES ('01a2ff21-ab09-708a-a7cc-e04c0ae91281', 'office.task', '', 'failed', '{"job_id":"be5f286f-d682-51ea-b22c-eb0e926b92a8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726258,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-ab09-708a-a7cc-e04c0ae91281"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}},"exact_fields":true}', '{"job_id":"40a24f3e-11c4-5f0e-8670-3a81057d2085","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726258,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-ab09-708a-a7cc-e04c0ae91281"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}},"exact_fields":true}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799576726304, 1799663126305, 9223372036854775807, 1800181526429);
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aa9a-766d-88e1-9598dfe24b37', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799576756224, 1, 2, 1799576726245, 1800181526246, '=', '', '', 1799576726173, 1799576726223, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aad2-7600-947e-873e24c0b4a5', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799576757164, 1, 2, 1799576727163, 1807352726226, '=', '', '', 1799576726226, 1799576726266, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aabb-7680-9d3d-194eda2e4e59', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576726269,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576792270, 1, 2, 1799576726269, 1807352726204, '=', '', '', 1799576726204, 1799576726240, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aacb-7783-8177-d870ede58439', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576792270, 1, 2, 1799576726269, 1807352726220, '=', '', '', 1799576726220, 1799576726266, '', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-a842-76e0-9474-89fd037a5838', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576725705,"message":"as planned"}]', '', 2, 1, 0, 0, 1799576791706, -1, -1, 1799576725705, 1807352725577, '=', '', '', 1799576725577, 1799576725677, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-a89f-7618-ac10-f8e70886c5ab', '', 'office.refund', 'office.work', 'cancelled', '[{"attempt":1,"at_ms":1799576725720,"message":"the job was cancelled"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799576725745, 1800181525746, '=', '', '', 1799576725663, 1799576725679, '', '');
INSERT INTO public.queuey_jobs VALUES ('2b84c60f-d4ec-5929-8953-0a1fe7394803', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576726022, -1, -1, 1799576726022, 1807352726019, '=', '2b84c60f-d4ec-5929-8953-0a1fe7394803', '', 1799576726019, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aad4-762d-8fae-fcfd0bb66641', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576726269,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799576726269, 1800181526270, '=', '', '', 1799576726229, 1799576726266, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aa38-72d7-aee9-004ed11637ea', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576726144,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576792145, -1, -1, 1799576726144, 1807352726073, '=', '', '', 1799576726073, 1799576726087, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-a7cb-7740-ad21-32c725870eb1', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576727555,"message":"as planned"}]', '', 2, 1, 0, 0, 1799576793556, -1, -1, 1799576727555, 1807352725452, '=', '', '', 1799576725452, 1799576727545, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-ab38-7072-a266-c4e1231f5759', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576726328, -1, -1, 1799576726328, 1807352726328, '=', '', '', 1799576726328, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-ab3e-77ba-9473-4a306fac0d2a', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799576756380, -1, -1, 1799576726379, 1807352726336, '=', '', '', 1799576726336, 1799576726379, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('6a7bcbab-530c-5608-a18a-340fff769f7b', '01a2ff21-aae1-7573-8a33-b3098a015457', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799576756361, -1, -1, 1799576726404, 9223372036854775807, '=', '6a7bcbab-530c-5608-a18a-340fff769f7b', '', 1799576726326, 1799576726360, '', '');
INSERT INTO public.queuey_jobs VALUES ('3ea55e67-a068-558f-8335-dc4946fc4677', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576729033,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576729033, 1800181529034, '=', '3ea55e67-a068-558f-8335-dc4946fc4677', '', 1799576729017, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-b8cb-767a-84e7-60c7fd4fbbc8', '', 'office.refund', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576795805, -1, -1, 1799576729804, 1807352795805, '=', '', '', 1799576729804, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aad6-76d6-a495-eb6de90923a2', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799576726231, -1, -1, 1799576726231, 1807352726231, '=', '', '["urgent"]', 1799576726231, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-abc3-777d-ae46-f49e607d3775', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576726498,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576792499, 1, 2, 1799576726498, 1807352726470, '=', '', '', 1799576726470, 1799576726494, '', '');
INSERT INTO public.queuey_jobs VALUES ('1de25a1a-9ea7-54fb-9305-e60e8a633bff', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576732170,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576732170, 1800181532171, '=', '1de25a1a-9ea7-54fb-9305-e60e8a633bff', '', 1799576732039, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aae1-7573-8a33-b30bee30f856', '01a2ff21-aae1-7573-8a33-b3098a015457', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576726327,"message":"as planned"}]', '', 1, 1, 0, 0, 1799576792328, -1, -1, 1799576726327, 9223372036854775807, '=', '', '', 1799576726244, 1799576726297, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-ab48-732a-9a70-afb4307bc4ba', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576726344, -1, -1, 1799576726344, 1807352726344, '=', '', '', 1799576726344, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-aae1-7573-8a33-b30ab3306349', '01a2ff21-aae1-7573-8a33-b3098a015457', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799576756298, -1, -1, 1799576726360, 9223372036854775807, '=', '', '', 1799576726244, 1799576726297, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-ab09-708a-a7cc-e04d25611746', '01a2ff21-ab09-708a-a7cc-e04c0ae91281', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576726360,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799576726360, 9223372036854775807, '=', '', '', 1799576726299, 1799576726330, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-ab4d-711d-90b9-415e1f37aad2', '', 'office.export', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576726455, -1, -1, 1799576726455, 1807352726351, '=', '', '', 1799576726351, 1799576726404, '9162248710062161920', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('f16a988d-6373-54d1-afe8-f361c8719f83', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576728044,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576728044, 1800181528045, '=', 'f16a988d-6373-54d1-afe8-f361c8719f83', '', 1799576728031, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-abb3-76bc-a6e8-df93e0aca14a', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799576728571,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576728571, 1800181528572, '=', '', '', 1799576726456, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799576728576, -1, -1, 1799576728576, 1807352728576, '=', '00000000-0000-4000-8000-000000000001', '', 1799576728576, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-abac-77ea-8cf8-2b4d47879d60', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576726445, -1, -1, 1799576726445, 1807352726445, '=', '', '', 1799576726445, 0, '9162248710062161920', '');
INSERT INTO public.queuey_jobs VALUES ('40f25dd4-5cda-5693-946a-a47998c0ce14', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576727030,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576727030, 1800181527031, '=', '40f25dd4-5cda-5693-946a-a47998c0ce14', '', 1799576727018, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-b404-7784-889f-666927501848', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799576794582, -1, -1, 1799576728604, 1807352794582, '=', '', '', 1799576728604, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-b87e-7502-9f18-558d74a6c716', '', 'office.refund', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799663129751, -1, -1, 1799576729750, 1807352729728, '=', '', '', 1799576729728, 1799576729741, '', '"it waits for the signal `approval`"');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-b8aa-743e-872f-b2ba35760f93', '', 'office.refund', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799576795791, -1, -1, 1799576729790, 1807352729770, '=', '', '', 1799576729770, 1799576729780, '', '"it waits for the signal `approval`"');
INSERT INTO public.queuey_jobs VALUES ('5aeb90a6-3e06-5831-a82b-5d3cfc905041', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576730024,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576730024, 1800181530025, '=', '5aeb90a6-3e06-5831-a82b-5d3cfc905041', '', 1799576730015, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2ff21-bcd0-7048-982c-61acc392597b', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799576760850, 1, 2, 1799576730872, 1800181530873, '=', '', '', 1799576730837, 1799576730849, '', '');
INSERT INTO public.queuey_jobs VALUES ('c6087511-31de-59f1-b4d0-cbee8b9bfa8c', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576731044,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799576731044, 1800181531045, '=', 'c6087511-31de-59f1-b4d0-cbee8b9bfa8c', '', 1799576731026, 0, '7574141514587275264', '');
INSERT INTO public.queuey_leaders VALUES ('804080ff-7582-5031-8005-3b35e254cddc', '01a2ff21-9efc-7783-8844-66fd95523b3f', 1, 1, 1799576737233, '{}');
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799576786034, 0, '');
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799576786340, 0, '');
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2ff21-ab3e-77ba-9473-4a306fac0d2a:1:1799576726383:1799576756384:0:0 ', 1799576741383, 0, '');
INSERT INTO public.queuey_limits VALUES ('9162248710062161920', '', 'office', 'office.export', 'refused', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799576741414, 1799663126438, '"as planned"');
INSERT INTO public.queuey_once VALUES ('relay:broker', '00000000-0000-0000-0000-000000000000', '00000000-0000-0000-0000-000000000000', 4953176723152, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192254e44dcde855370', '01a2ff21-a330-7025-b491-0197ffbc646a', '00000000-0000-0000-0000-000000000000', 1799576754274, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2ff21-aa0c-7462-b8b3-a87f5009cd5b', '2b84c60f-d4ec-5929-8953-0a1fe7394803', 1799663126032, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:b63b8a93-2deb-571c-9b33-54bb4b567f15', '0000ff21-aa7f-84fc-9fe9-f97493b00531', '01a2ff21-aa49-779a-9fa2-fcf7154a589e', 1834136726153, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:9feac814-f42d-5fa1-9d27-4c9f81bccc56', '01a2ff21-aa5e-77c9-bfe0-01dd343f0cfc', '01a2ff21-aa41-7114-be85-764e5a7b708e', 1800181526168, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:57df8e04-c2e4-54ea-b6c4-f8c2d0d46b93', '01a2ff21-aa99-7732-b926-0a64c3f01294', '01a2ff21-aa51-75f8-a442-8922dbc011e0', 1799576756184, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:99c7d627-dc8d-5950-ae4f-a929f2a7152f', '0000ff21-aaae-848d-b096-3def5c995f5d', '01a2ff21-aa67-7425-a7e9-a2e00cb83ae5', 1834136726198, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:b7608cfe-c288-5aaf-9d22-98cbc3b86edd', '01a2ff21-ab2f-7663-ae7f-e4b6b627c1bb', '01a2ff21-aae1-7573-8a33-b30ab3306349', 1834136726326, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:ed5109c0-b83a-56da-9901-2780a6155d6e', '01a2ff21-ab8f-73e4-b191-0f72bb2129ed', '40a24f3e-11c4-5f0e-8670-3a81057d2085', 1800181526427, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000ff21-b3f3-852f-ac75-0fbda106b1a8', '00000000-0000-4000-8000-000000000001', 1800267928566, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2ff21-b3f4-75eb-b34d-3ca9e782210f', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:4e9b1a5e-dad3-5480-9397-2db9af5b78be', '01a2ff21-b3f8-734b-a45b-4198fd0bd352', '00000000-0000-4000-8000-000000000001', 1800267926465, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000ff21-b3fc-86be-9548-95f561df3837', '00000000-0000-4000-8000-000000000001', 1799663128574, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799576728573, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2ff21-b3fd-735a-9101-1867398ff1e1', '01a2ff21-abb3-76bc-a6e8-df93e0aca14a', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000ff21-b407-81dd-b95d-303bb9fcc39a', '01a2ff21-b404-7784-889f-666927501848', 1799663194586, '', 'office.import', 'office.work', 'price', 1799576794586, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2ff21-b408-719b-9c12-c786ba981f5c', '01a2ff21-abc3-777d-ae46-f49e607d3775', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2ff21-b411-77d1-8d64-18d9ac036905', '01a2ff21-b404-7784-889f-666927501848', 1800267994599, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('outdated:706d886a-7101-5c50-8e66-36e2d5936b25', '01a2ff21-b416-742f-9f7c-e8700ad7a123', '01a2ff21-b404-7784-889f-666927501848', 1800267994600, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:706d886a-7101-5c50-8e66-36e2d5936b25', '01a2ff21-b417-705d-bb28-46fa0e61f3a3', '01a2ff21-b404-7784-889f-666927501848', 1800267994600, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff21-b435-83b1-9a5e-357399926edb', '01a2ff21-b41e-76ea-a591-c66c25dee3c6', 1799576794632, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff21-b651-7434-a46d-64362c2d4b4c', '01a2ff21-b651-7434-a46d-6435d5a55ab0', 1799576795171, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000ff21-b858-8537-b057-fd54cdbfb73d', '01a2ff21-b858-7537-b057-fd53861fcde8', 1799663129694, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2ff21-b858-7537-b057-fd563d53f35e', '01a2ff21-b858-7537-b057-fd53861fcde8', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000ff21-b865-8395-a821-4122ed062311', '01a2ff21-b865-7395-a821-41215c7f011b', 1799663195707, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2ff21-b865-7395-a821-41241bf02ee7', '01a2ff21-b865-7395-a821-41215c7f011b', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:47b16593-19f1-502c-b1a9-eecf06061304', '01a2ff21-b867-729f-a23f-07bd2d71d333', '01a2ff21-b858-7537-b057-fd53861fcde8', 1800181529710, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-9852084ad802', '0001ff21-b86f-868c-89d1-9853218bf196', '01a2ff21-b86f-768c-89d1-9851ccbea61f', 1799663195714, '', 'office.task', 'office.work', 'task until its start', 1799576795714, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000ff21-b876-842a-9ef8-a8149bf7b518', '01a2ff21-b875-71bf-9d89-3671f230040e', 1799749529722, '', 'office.task', 'office.work', 'task debounced', 1799576795722, 1799663129722, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2ff21-b876-742a-9ef8-a816308dd978', '01a2ff21-b875-71bf-9d89-3671f230040e', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000ff21-bcc4-8032-847a-72faa274b37d', '01a2ff21-bcc4-7032-847a-72f92c4f4d41', 1799663130825, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2ff21-bcc4-7032-847a-72fc22902d01', '01a2ff21-bcc4-7032-847a-72f92c4f4d41', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000ff21-bcd0-8048-982c-61ad6af9ca86', '01a2ff21-bcd0-7048-982c-61acc392597b', 1799663130843, '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2ff21-bcd0-7048-982c-61af2ec54ccd', '01a2ff21-bcd0-7048-982c-61acc392597b', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:ea57cdf8-c887-577c-bed0-0e973ef4d222', '01a2ff21-bcd3-75d7-b54c-41e92e6c1e7e', '01a2ff21-bcc4-7032-847a-72f92c4f4d41', 1800181530871, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000ff21-bcc4-8032-847a-72faa274b37d', '01a2ff21-bcc4-7032-847a-72f92c4f4d41', 1799663130830, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000ff21-bcd0-8048-982c-61ad6af9ca86', '01a2ff21-bcd0-7048-982c-61acc392597b', 1799663130847, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (7, 7574141514587277311, 0, '{"job_id":"2b84c60f-d4ec-5929-8953-0a1fe7394803","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726001,"deferrals":0,"priority":0,"due_at_ms":1799576726000,"payload":null,"exact_fields":true,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (24, 6462115605337540607, 0, '{"job_id":"01a2ff21-ab38-7072-a266-c4e1231f5759","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726329,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (38, 1799576762676, 0, '{"job_id":"01a2ff21-b849-742d-9519-2d18b1a71a0a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729674,"deferrals":0,"priority":0,"due_at_ms":1799576762674,"payload":{"case":{"name":"task due","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 9162248710062163967, 0, '{"job_id":"01a2ff21-abac-77ea-8cf8-2b4d47879d60","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726445,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind the pause","plan":"Held"},"customer":"refused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (46, 253370764800000, 0, '{"job_id":"01a2ff21-b87e-7502-9f18-558d74a6c716","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729727,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund asleep","plan":"Asleep"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799663129750}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (49, 1799576795805, 0, '{"job_id":"01a2ff21-b8cb-767a-84e7-60c7fd4fbbc8","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729804,"deferrals":0,"priority":0,"due_at_ms":1799576795804,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund signalled","plan":"Signalled"}},"exact_fields":true,"tracked":true,"signals":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (42, 1799576795707, 0, '{"job_id":"01a2ff21-b865-7395-a821-41215c7f011b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729702,"deferrals":0,"priority":0,"due_at_ms":1799576795702,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 6380560476912322559, 0, '{"job_id":"01a2ff21-ab48-732a-9a70-afb4307bc4ba","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726345,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (30, 9162248710062163966, 0, '{"job_id":"01a2ff21-ab4d-711d-90b9-415e1f37aad2","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576726350,"deferrals":1,"priority":10,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export refused","plan":"Refused"},"customer":"refused"},"exact_fields":true,"deferral":{"attempt":1,"reason":"as planned"},"own_priority":0,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1,"admitted":true}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (34, 1799576794601, 0, '{"job_id":"01a2ff21-b404-7784-889f-666927501848","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799576728581,"deferrals":0,"priority":0,"due_at_ms":1799576794581,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"exact_fields":true,"tracked":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (37, 1799576795172, 0, '{"job_id":"01a2ff21-b651-7434-a46d-6435d5a55ab0","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799576729140,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-33ed3fce7117","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (39, 1799576795680, 0, '{"job_id":"01a2ff21-b84e-7192-83d3-68f8853ec040","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729679,"deferrals":0,"priority":0,"due_at_ms":1799576795679,"payload":{"case":{"name":"task delayed","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (40, 1799576795687, 0, '{"job_id":"01a2ff21-b855-7328-a59a-e24ffb576701","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799576729686,"deferrals":0,"priority":0,"due_at_ms":1799576795686,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (43, 1799576795714, 0, '{"job_id":"01a2ff21-b86f-768c-89d1-9851ccbea61f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729712,"deferrals":0,"priority":0,"due_at_ms":1799576795712,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-9852084ad802","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (44, 1799576795722, 0, '{"job_id":"01a2ff21-b875-71bf-9d89-3671f230040e","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729718,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (48, 253370764800000, 0, '{"job_id":"01a2ff21-b8aa-743e-872f-b2ba35760f93","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576729771,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund until its deadline","plan":"TimingOut"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799576795787}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_schema VALUES (5);
INSERT INTO public.queuey_schema VALUES (6);
INSERT INTO public.queuey_signals VALUES ('3f19f420-c531-5181-9b24-c89bd025c5df', '01a2ff21-a842-76e0-9474-89fd037a5838', '400289ad-4c97-54b0-909d-ec904c913431', '"approval"', 'signal', '"frozen"', 1799576725658, 1799663125648, 4, 1799663125648);
INSERT INTO public.queuey_signals VALUES ('6dae2706-a996-5300-932e-65c66a5b117c', '01a2ff21-a89f-7618-ac10-f8e70886c5ab', 'ede9132f-d526-5b67-997b-9af6fd4f805b', '"approval"', 'ended', '', 0, 1799663125692, 6, 1799663125692);
INSERT INTO public.queuey_signals VALUES ('06f1f7c4-f943-5f0c-8c1f-3a1f3caba9a0', '01a2ff21-aa38-72d7-aee9-004ed11637ea', '7d61c9f8-f665-5574-82c2-bc71c75a5e24', '"approval"', 'unreadable', '"frozen"', 1799576726079, 0, 0, 1800181526079);
INSERT INTO public.queuey_signals VALUES ('322c1ce8-6691-5a46-8c6b-63d21dff79c3', '01a2ff21-a7cb-7740-ad21-32c725870eb1', 'd3f31a1c-72e8-5906-9e73-409d391d3885', '"approval"', 'deadline', '', 0, 1799576726631, 0, 1800181527458);
INSERT INTO public.queuey_signals VALUES ('3cc3e3fa-f2f8-5fe1-9ee9-bc1c429c50b3', '01a2ff21-b87e-7502-9f18-558d74a6c716', '2bf39262-d43c-520b-adc4-e9a7cdab83d7', '"approval"', 'open', '', 0, 1799663129750, 46, 1799663129750);
INSERT INTO public.queuey_signals VALUES ('690b727a-4727-5ceb-95db-2872bd80b8f1', '01a2ff21-b8aa-743e-872f-b2ba35760f93', '0225bc37-c487-5c1e-bedd-7e75b062b94e', '"approval"', 'open', '', 0, 1799576795787, 48, 1799576795787);
INSERT INTO public.queuey_signals VALUES ('524f81d1-dcd0-5372-b542-d48148051975', '01a2ff21-b8cb-767a-84e7-60c7fd4fbbc8', '6b4a7273-9dfe-5ce9-93e1-4ca9511519cf', '"approval"', 'signal', '"frozen"', 1799576729814, 0, 0, 1800181529814);
INSERT INTO public.queuey_signals VALUES ('54c7c87b-b1a5-59b5-a045-0c8b81c49fd8', '00000000-0000-4000-8000-000000000002', 'd5bef65f-2e16-5df0-9171-f7e7ea3296ee', '"approval"', 'signal', '"frozen"', 1799576729817, 0, 0, 1800181529817);
INSERT INTO public.queuey_tags VALUES ('2b84c60f-d4ec-5929-8953-0a1fe7394803', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-aa03-5929-8953-0a1fe7394803', 0, 1802168726019);
INSERT INTO public.queuey_tags VALUES ('01a2ff21-aad6-76d6-a495-eb6de90923a2', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2ff21-aad6-76d6-a495-eb6de90923a2', 1799576726231, 1802168726231);
INSERT INTO public.queuey_tags VALUES ('6a7bcbab-530c-5608-a18a-340fff769f7b', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-ab36-5608-a18a-340fff769f7b', 0, 1802168726326);
INSERT INTO public.queuey_tags VALUES ('40f25dd4-5cda-5693-946a-a47998c0ce14', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-adea-5693-946a-a47998c0ce14', 0, 1802168727018);
INSERT INTO public.queuey_tags VALUES ('f16a988d-6373-54d1-afe8-f361c8719f83', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-b1df-54d1-afe8-f361c8719f83', 0, 1802168728031);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-b400-4000-8000-000000000001', 0, 1802168728576);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799576728558, 1802255128580);
INSERT INTO public.queuey_tags VALUES ('3ea55e67-a068-558f-8335-dc4946fc4677', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-b5b9-558f-8335-dc4946fc4677', 0, 1802168729017);
INSERT INTO public.queuey_tags VALUES ('5aeb90a6-3e06-5831-a82b-5d3cfc905041', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-b99f-5831-a82b-5d3cfc905041', 0, 1802168730015);
INSERT INTO public.queuey_tags VALUES ('c6087511-31de-59f1-b4d0-cbee8b9bfa8c', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-bd92-59f1-b4d0-cbee8b9bfa8c', 0, 1802168731026);
INSERT INTO public.queuey_tags VALUES ('1de25a1a-9ea7-54fb-9305-e60e8a633bff', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-c187-54fb-9305-e60e8a633bff', 0, 1802168732039);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 51, true)::text;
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
ALTER TABLE ONLY public.queuey_signals
    ADD CONSTRAINT queuey_signals_pkey PRIMARY KEY (id);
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
CREATE INDEX queuey_signals_check ON public.queuey_signals USING btree (check_at);
CREATE INDEX queuey_signals_job ON public.queuey_signals USING btree (job_id);
CREATE INDEX queuey_tags_check ON public.queuey_tags USING btree (check_at);
CREATE INDEX queuey_tags_place ON public.queuey_tags USING btree (tag, place);
CREATE TRIGGER queuey_outbox_notify AFTER INSERT ON public.queuey_outbox FOR EACH STATEMENT EXECUTE FUNCTION public.queuey_outbox_notify();
