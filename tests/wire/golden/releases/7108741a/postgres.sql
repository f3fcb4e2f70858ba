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
INSERT INTO public.queuey_cursors VALUES ('01a2f50d-90de-74dd-a1c3-9c7c9ef4d147', 1, '"page 2"');
INSERT INTO public.queuey_groups VALUES ('01a2f50d-918f-7553-8b79-d0c1385af354', 'office.task', '', 'failed', '{"job_id":"0605dbbc-02cd-5e9b-ab6a-40c8e893b742","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636870,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-918f-7553-8b79-d0c1385af354"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"f0092712-93ba-58b2-acf9-0fd54c5278cd","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636870,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-918f-7553-8b79-d0c1385af354"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', 14, 1, 0, 0, 0, 0, 1, 0, 0, 1799407636900, 1799494036901, 9223372036854775807, 1800012437114);
INSERT INTO public.queuey_groups VALUES ('01a2f50d-9173-74c4-a271-dabcb66edd75', 'office.task', '', 'running', '{"job_id":"17c39304-7ada-58ff-a112-60588661f741","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636843,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-9173-74c4-a271-dabcb66edd75"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', 8, 3, 0, 0, 1, 2, 0, 0, 0, 1799407636862, 1799494036863, 1799494036863, 9223372036854775807);
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-9174-747c-84ae-b1289f396753', '01a2f50d-9173-74c4-a271-dabcb66edd75', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407666894, -1, -1, 1799407637049, 9223372036854775807, '=', '', '', 1799407636860, 1799407636893, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-91c4-73e2-a999-b7055eef0681', '', 'office.export', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407667073, -1, -1, 1799407637072, 1807183636932, '=', '', '', 1799407636932, 1799407637072, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-90c9-759b-a011-e56610d38db4', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407666731, 1, 2, 1799407636761, 1800012436762, '=', '', '', 1799407636684, 1799407636730, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-90de-74dd-a1c3-9c7c9ef4d147', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407636793,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407702794, 1, 2, 1799407636793, 1807183636703, '=', '', '', 1799407636703, 1799407636730, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-90f1-71e6-9ba5-8a3414e1748c', '', 'office.import', 'office.work', 'waiting', '', '', 1, 1, 0, 0, 1799407702803, 1, 2, 1799407636802, 1807183636725, '=', '', '', 1799407636725, 1799407636790, '', '"as planned"');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-915a-7300-b61d-01cad72f2fc2', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407636827, -1, -1, 1799407636827, 1807183636827, '=', '', '["urgent"]', 1799407636827, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('81c1d475-84d1-5f65-b069-1647462ea2b0', '', 'office.sweep', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407637181, -1, -1, 1799407637181, 1807183637154, '=', '81c1d475-84d1-5f65-b069-1647462ea2b0', '', 1799407637154, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-914c-71fc-ad7e-c4c65c3dbdb0', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407636851,"message":"as planned"}]', '', 1, 1, 0, 0, 0, 1, 2, 1799407636851, 1800012436852, '=', '', '', 1799407636813, 1799407636839, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-911b-70f1-81c7-f8dc14f4fec7', '', 'office.import', 'office.work', 'running', '', '', 1, 1, 0, 0, 1799407667735, 1, 2, 1799407637734, 1807183636778, '=', '', '', 1799407636778, 1799407636826, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-9174-747c-84ae-b129bf62e068', '01a2f50d-9173-74c4-a271-dabcb66edd75', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407636911,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407702912, -1, -1, 1799407636911, 9223372036854775807, '=', '', '', 1799407636860, 1799407636893, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-91bd-779e-9868-a57082b2650b', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407636927, -1, -1, 1799407636927, 1807183636927, '=', '', '', 1799407636927, 0, '6462115605337538560', '');
INSERT INTO public.queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', 0, 0, 0, 0, 1799407638329, -1, -1, 1799407638329, 1807183638329, '=', '00000000-0000-4000-8000-000000000001', '', 1799407638329, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-918f-7553-8b79-d0c2ef73ca18', '01a2f50d-918f-7553-8b79-d0c1385af354', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407636959,"message":"as planned"}]', '', 1, 1, 0, 0, 0, -1, -1, 1799407636959, 9223372036854775807, '=', '', '', 1799407636893, 1799407636929, '', '');
INSERT INTO public.queuey_jobs VALUES ('0388dcd8-68fe-5d56-b336-49da1f5f74d3', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407642100,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407642100, 1800012442101, '=', '0388dcd8-68fe-5d56-b336-49da1f5f74d3', '', 1799407642062, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('c8f2ce51-9abe-52f3-9323-decc3911d3e3', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407639061,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407639061, 1800012439062, '=', 'c8f2ce51-9abe-52f3-9323-decc3911d3e3', '', 1799407639019, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('55ee5058-3684-50c5-86b5-0c5a076c8601', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407640047,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407640047, 1800012440048, '=', '55ee5058-3684-50c5-86b5-0c5a076c8601', '', 1799407640022, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-91d2-70fb-80da-a45f22defbc2', '', 'office.export', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407636947, -1, -1, 1799407636947, 1807183636947, '=', '', '', 1799407636947, 0, '6380560476912320512', '');
INSERT INTO public.queuey_jobs VALUES ('573a8f9b-17ee-5852-a271-6c1b0ca088f9', '01a2f50d-9173-74c4-a271-dabcb66edd75', 'office.task', 'office.work', 'succeeded', '', '', 1, 1, 0, 0, 1799407667073, -1, -1, 1799407637134, 9223372036854775807, '=', '573a8f9b-17ee-5852-a271-6c1b0ca088f9', '', 1799407636953, 1799407637072, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-a00d-7279-97b3-d2a517ad4ba3', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', 1, 1, 0, 0, 1799407670613, 1, 2, 1799407640657, 1800012440658, '=', '', '', 1799407640593, 1799407640612, '', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-91dd-74f6-b68d-d9a216c8a375', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407638301,"message":"a newer job has replaced it"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407638301, 1800012438302, '=', '', '', 1799407636965, 0, '', '');
INSERT INTO public.queuey_jobs VALUES ('8952274d-cd24-5bf7-9dfb-ffa1d617afde', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407641045,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407641045, 1800012441046, '=', '8952274d-cd24-5bf7-9dfb-ffa1d617afde', '', 1799407641022, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-91ff-7052-a4cc-bce9be78c1ea', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407637220,"message":"as planned"}]', '', 1, 1, 0, 0, 1799407703221, 1, 2, 1799407637220, 1807183636993, '=', '', '', 1799407636993, 1799407637210, '', '');
INSERT INTO public.queuey_jobs VALUES ('9d08de09-c487-5de8-9104-782e1f355453', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407638074,"message":"an earlier run of its schedule still waits for a place"}]', '', 0, 0, -1, 0, 0, -1, -1, 1799407638074, 1800012438075, '=', '9d08de09-c487-5de8-9104-782e1f355453', '', 1799407638033, 0, '7574141514587275264', '');
INSERT INTO public.queuey_jobs VALUES ('01a2f50d-9745-7172-9c7a-bd7ee379e0dd', '', 'office.import', 'office.work', 'waiting', '', '', 0, 0, 0, 0, 1799407704343, -1, -1, 1799407638362, 1807183704343, '=', '', '', 1799407638362, 0, '', '');
INSERT INTO public.queuey_leaders VALUES ('b11e2e6a-1c9f-5e4e-a18d-401b005e55af', '01a2f50d-8787-76b9-a57d-5a635d0951b3', 1, 1, 1799407648391, '');
INSERT INTO public.queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', 1, 0, '4021974113 0 0 0 0 0 0 0', 30000, '', 1799407696971);
INSERT INTO public.queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', 1, -1, '4021974113 0 0 0 0 0 0 0', 30000, '01a2f50d-91c4-73e2-a999-b7055eef0681:1:1799407637093:1799407667094:0:0 ', 1799407652093);
INSERT INTO public.queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', 1, 0, '3027104568 0 0 0 0 0 0 0', 30000, '', 1799407697235);
INSERT INTO public.queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af51925d6df7824e3c5ad8', '01a2f50d-8c65-7156-9137-0b4cd7c11a80', '00000000-0000-0000-0000-000000000000', 1799407665558, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('claim:eeaba70b-99ee-5120-920f-398f098496b8', '01a2f50d-90da-73df-b149-f44ed9463381', '01a2f50d-90c1-732e-a9b2-af311fd5ed8d', 1799407666703, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:fd565584-832c-5806-ab1f-b6a7000f57ee', '01a2f50d-90b3-72ae-a652-7b8012070d90', '01a2f50d-90ac-71dd-a8a7-0e5926f8d744', 1800012436711, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('effect:478cedcd-aa5a-5890-974c-10913869b73e', '0000f50d-90e5-86bd-88c2-dd83d5aa4f64', '01a2f50d-90b0-7384-a6da-7a0763053c84', 1800012436712, '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('members:998864d7-8b97-5824-bcc4-9fb0d9367568', '01a2f50d-91a7-72cd-98f9-05b8edd87712', '01a2f50d-9174-747c-84ae-b1289f396753', 1801999636933, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:8d17dae6-3e99-5e7c-a380-712ea5526a50', '01a2f50d-9243-7504-b2fb-e555c925b144', 'f0092712-93ba-58b2-acf9-0fd54c5278cd', 1800012437101, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-92ce-7666-80d3-a4509dc97d13', '81c1d475-84d1-5f65-b069-1647462ea2b0', 1799494037201, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-96e4-87af-a559-55f8b7e42ae9', '00000000-0000-4000-8000-000000000001', 1800098838259, '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-96f5-72db-b438-f4dc0ccbdde8', '00000000-0000-4000-8000-000000000001', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:83ceef0e-4ab1-53c0-a942-d6ad1d310daf', '01a2f50d-9718-71f1-828a-8f32bd04d803', '00000000-0000-4000-8000-000000000001', 1800098836979, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-9728-8157-b8ee-cab35ed67c36', '00000000-0000-4000-8000-000000000001', 1799494038318, '', 'office.letter', 'office.backlog
office.work', 'draft', 1799407638317, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-9734-73a8-9523-510f153dd228', '01a2f50d-91dd-74f6-b68d-d9a216c8a375', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-974a-85ec-aebb-f9fa60de0920', '01a2f50d-9745-7172-9c7a-bd7ee379e0dd', 1799494104350, '', 'office.import', 'office.work', 'price', 1799407704350, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-974d-7014-8a1c-e2a7d803d831', '01a2f50d-91ff-7052-a4cc-bce9be78c1ea', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-974d-7014-8a1c-e2a8ae069104', '01a2f50d-9745-7172-9c7a-bd7ee379e0dd', 1800098904362, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('outdated:a446b684-8ba2-51c0-9b8b-6c7904c49e5b', '01a2f50d-9758-7692-8ce9-22e01975b8d5', '01a2f50d-9745-7172-9c7a-bd7ee379e0dd', 1800098904362, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('replaced:a446b684-8ba2-51c0-9b8b-6c7904c49e5b', '01a2f50d-9759-71af-9ca7-2aa8b22c27be', '01a2f50d-9745-7172-9c7a-bd7ee379e0dd', 1800098904362, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-978d-8548-aa52-6faf7f484641', '01a2f50d-9767-713a-a148-0b4a824a64c4', 1799407704415, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-99c5-77f8-bdf2-10d191c21d61', '01a2f50d-99c5-77f8-bdf2-10d07c344a2d', 1799407704983, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-9bcd-80c5-b702-6a0a3187d6fe', '01a2f50d-9bcd-70c5-b702-6a087e9de339', 1799494039517, '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO public.queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-9bcd-70c5-b702-6a0ccb06d40b', '01a2f50d-9bcd-70c5-b702-6a087e9de339', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-9be3-80be-a566-f4b357ca7bd0', '01a2f50d-9be3-70be-a566-f4b131b240a8', 1799494105528, '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-9be3-70be-a566-f4b5b2a6487b', '01a2f50d-9be3-70be-a566-f4b131b240a8', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:7f976a7d-7a32-52b1-b765-95fd4759f976', '01a2f50d-9be9-7680-a776-4dfbcd32daee', '01a2f50d-9bcd-70c5-b702-6a087e9de339', 1800012439548, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-9baff4efe8d1', '0001f50d-9bf0-826e-9bc7-9bb09f23b409', '01a2f50d-9bef-7629-86f7-3e4c57e626ff', 1799494105551, '', 'office.task', 'office.work', 'task until its start', 1799407705551, NULL, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-9c08-843a-943a-a2a01033a12e', '01a2f50d-9c07-7783-8e42-93707fa1ee80', 1799580439575, '', 'office.task', 'office.work', 'task debounced', 1799407705575, 1799494039575, 'until_started');
INSERT INTO public.queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-9c08-743a-943a-a2a23f65c334', '01a2f50d-9c07-7783-8e42-93707fa1ee80', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-a009-87fb-81bb-6a296c2b906c', '01a2f50d-a009-77fb-81bb-6a277d8b7199', 1799494040588, '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-a009-77fb-81bb-6a2b7c082a92', '01a2f50d-a009-77fb-81bb-6a277d8b7199', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-a00d-8279-97b3-d2a76b611285', '01a2f50d-a00d-7279-97b3-d2a517ad4ba3', 1799494040598, '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO public.queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50d-a00d-7279-97b3-d2a9ad674250', '01a2f50d-a00d-7279-97b3-d2a517ad4ba3', 0, '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('done:8d363e4b-a0e5-5f1b-a214-43c5c9099c35', '01a2f50d-a016-7351-bfa8-473ce96e8fd7', '01a2f50d-a009-77fb-81bb-6a277d8b7199', 1800012440645, '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-a009-87fb-81bb-6a296c2b906c', '01a2f50d-a009-77fb-81bb-6a277d8b7199', 1799494040590, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-a00d-8279-97b3-d2a76b611285', '01a2f50d-a00d-7279-97b3-d2a517ad4ba3', 1799494040602, '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (14, 6462115605337540607, 0, '{"job_id":"01a2f50d-91bd-779e-9868-a57082b2650b","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636926,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (31, 1799407705528, 0, '{"job_id":"01a2f50d-9be3-70be-a566-f4b131b240a8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407639524,"deferrals":0,"priority":0,"due_at_ms":1799407705524,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (17, 6380560476912322559, 0, '{"job_id":"01a2f50d-91d2-70fb-80da-a45f22defbc2","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407636947,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (21, 7574141514587277311, 0, '{"job_id":"81c1d475-84d1-5f65-b069-1647462ea2b0","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407637002,"deferrals":0,"priority":0,"due_at_ms":1799407637000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (23, 1799407704363, 0, '{"job_id":"01a2f50d-9745-7172-9c7a-bd7ee379e0dd","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407638342,"deferrals":0,"priority":0,"due_at_ms":1799407704342,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (26, 1799407704983, 0, '{"job_id":"01a2f50d-99c5-77f8-bdf2-10d07c344a2d","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407638919,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-53c8ed3aa2f8","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (27, 1799407672479, 0, '{"job_id":"01a2f50d-9bb5-759d-9738-41bcdf0d1b38","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407639478,"deferrals":0,"priority":0,"due_at_ms":1799407672478,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (28, 1799407705486, 0, '{"job_id":"01a2f50d-9bb6-7141-a559-3938a8bccde7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407639479,"deferrals":0,"priority":0,"due_at_ms":1799407705479,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (32, 1799407705551, 0, '{"job_id":"01a2f50d-9bef-7629-86f7-3e4c57e626ff","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407639536,"deferrals":0,"priority":0,"due_at_ms":1799407705536,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-9baff4efe8d1","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (33, 1799407705575, 0, '{"job_id":"01a2f50d-9c07-7783-8e42-93707fa1ee80","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407639560,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (36, 1799407645675, 0, '{"job_id":"01a2f50d-a009-77fb-81bb-6a277d8b7199","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407640586,"deferrals":0,"priority":0,"metadata":{"queuey.unique":"unique:b905cb07-6da4-5bf9-9a26-4c09f560129d"},"payload":{"case":{"name":"task locked","plan":"Locked"}},"started":true}', NULL, '');
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (29, 1799407705490, 0, '{"job_id":"01a2f50d-9bbf-777d-9458-e0a8d91a6bb7","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407639489,"deferrals":0,"priority":0,"due_at_ms":1799407705489,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO public.queuey_schema VALUES (1);
INSERT INTO public.queuey_schema VALUES (2);
INSERT INTO public.queuey_schema VALUES (3);
INSERT INTO public.queuey_schema VALUES (4);
INSERT INTO public.queuey_schema VALUES (5);
INSERT INTO public.queuey_tags VALUES ('01a2f50d-915a-7300-b61d-01cad72f2fc2', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-915a-7300-b61d-01cad72f2fc2', 1799407636827, 1801999636827);
INSERT INTO public.queuey_tags VALUES ('573a8f9b-17ee-5852-a271-6c1b0ca088f9', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-91d9-5852-a271-6c1b0ca088f9', 0, 1801999636953);
INSERT INTO public.queuey_tags VALUES ('81c1d475-84d1-5f65-b069-1647462ea2b0', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-92a2-5f65-b069-1647462ea2b0', 0, 1801999637154);
INSERT INTO public.queuey_tags VALUES ('9d08de09-c487-5de8-9104-782e1f355453', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-9611-5de8-9104-782e1f355453', 0, 1801999638033);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-9739-4000-8000-000000000001', 0, 1801999638329);
INSERT INTO public.queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', 1799407638230, 1802086038332);
INSERT INTO public.queuey_tags VALUES ('c8f2ce51-9abe-52f3-9323-decc3911d3e3', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-99eb-52f3-9323-decc3911d3e3', 0, 1801999639019);
INSERT INTO public.queuey_tags VALUES ('55ee5058-3684-50c5-86b5-0c5a076c8601', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-9dd6-50c5-86b5-0c5a076c8601', 0, 1801999640022);
INSERT INTO public.queuey_tags VALUES ('8952274d-cd24-5bf7-9dfb-ffa1d617afde', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-a1be-5bf7-9dfb-ffa1d617afde', 0, 1801999641022);
INSERT INTO public.queuey_tags VALUES ('0388dcd8-68fe-5d56-b336-49da1f5f74d3', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-a5ce-5d56-b336-49da1f5f74d3', 0, 1801999642062);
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
