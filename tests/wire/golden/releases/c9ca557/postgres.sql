CREATE FUNCTION public.queuey_outbox_notify() RETURNS trigger
    LANGUAGE plpgsql
    AS $$begin notify queuey_outbox; return null; end$$;
CREATE TABLE public.queuey_once (
    name text NOT NULL COLLATE pg_catalog."C",
    token text NOT NULL,
    job_id text NOT NULL,
    expires_at bigint NOT NULL
);
CREATE TABLE public.queuey_outbox (
    id bigint NOT NULL,
    due_at bigint,
    tries bigint DEFAULT 0 NOT NULL,
    envelope text NOT NULL,
    error text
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
INSERT INTO public.queuey_once VALUES ('done:33a3d6d1-46a4-5afc-bd1e-acad0a3b4e97', '01a2f50d-2f69-7418-94da-2574399b4f40', '01a2f50d-2f52-72d0-ad40-7861ea8b108e', 1800012411782);
INSERT INTO public.queuey_once VALUES ('claim:5101b4d2-53c0-5f92-bcdb-546f0f9a114e', '01a2f50d-2fac-713a-861c-4ab1bd64a604', '01a2f50d-2f86-7626-91d5-8b5db36fc6b5', 1799407641823);
INSERT INTO public.queuey_once VALUES ('effect:fba0033b-0511-5ada-afac-6cca7f8985bd', '01a2f50d-2fc5-713b-bedb-cbf9a911a262', '01a2f50d-2f6c-74eb-ac56-694ee4a51f54', 1800012411846);
INSERT INTO public.queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-2fd6-71fe-bef0-3dfb95afe881', '01a2f50d-2fd6-71fe-bef0-3dfa15fc066f', 1799494011864);
INSERT INTO public.queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-2ff5-7477-a784-1f76166c75ec', '01a2f50d-2ff5-7477-a784-1f753a49cf67', 1799494077900);
INSERT INTO public.queuey_once VALUES ('done:58a59bbb-ee0e-5c40-8233-a340bcffe702', '01a2f50d-3002-7176-8025-8c38973029ac', '01a2f50d-2fd6-71fe-bef0-3dfa15fc066f', 1800012411958);
INSERT INTO public.queuey_once VALUES ('claim:2260031a-0d4e-5f03-be73-b437f22bbd37', '01a2f50d-346a-7575-83db-7d5438e5d33c', '01a2f50d-3431-745b-9f8f-92e673d4953c', 1799407643036);
INSERT INTO public.queuey_once VALUES ('done:2260031a-0d4e-5f03-be73-b437f22bbd37', '01a2f50d-346a-7575-83db-7d55a0c1fa4c', '01a2f50d-3431-745b-9f8f-92e673d4953c', 1800012413095);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (5, 1799407644850, 0, '{"job_id":"01a2f50d-2fc8-746d-b03c-7461aeed4780","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407611849,"deferrals":0,"priority":0,"due_at_ms":1799407644849,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (6, 1799407677862, 0, '{"job_id":"01a2f50d-2fd5-761f-8c27-35d5ed720a68","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407611862,"deferrals":0,"priority":0,"due_at_ms":1799407677862,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL);
INSERT INTO public.queuey_outbox OVERRIDING SYSTEM VALUE VALUES (8, 1799407677926, 0, '{"job_id":"01a2f50d-2ff5-7477-a784-1f753a49cf67","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407611894,"deferrals":0,"priority":0,"due_at_ms":1799407677894,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL);
INSERT INTO public.queuey_schema VALUES (1);
SELECT pg_catalog.setval('public.queuey_outbox_id_seq', 9, true)::text;
ALTER TABLE ONLY public.queuey_once
    ADD CONSTRAINT queuey_once_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.queuey_outbox
    ADD CONSTRAINT queuey_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.queuey_schema
    ADD CONSTRAINT queuey_schema_pkey PRIMARY KEY (version);
CREATE INDEX queuey_once_expiry ON public.queuey_once USING btree (expires_at);
CREATE INDEX queuey_outbox_due ON public.queuey_outbox USING btree (due_at, id);
CREATE TRIGGER queuey_outbox_notify AFTER INSERT ON public.queuey_outbox FOR EACH STATEMENT EXECUTE FUNCTION public.queuey_outbox_notify();
