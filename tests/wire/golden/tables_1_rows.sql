-- Rows that commit c9ca557 wrote.
insert into queuey_outbox (due_at, tries, envelope, error) values
(null, 10, '{"job_id":"00000000-0000-0000-0000-000000000005","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276983958,"deferrals":0,"priority":0,"payload":5}', 'job 00000000-0000-0000-0000-000000000005 was returned: there is no queue `shop.orders`; declare it (`Producer::new`) and enqueue again'),
(1798276985101, 0, '{"job_id":"00000000-0000-0000-0000-000000000006","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276985102,"deferrals":0,"priority":0,"payload":6}', null),
(1798280585112, 0, '{"job_id":"00000000-0000-0000-0000-000000000007","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276985111,"deferrals":0,"priority":0,"due_at_ms":1798280585111,"payload":7}', null),
(1798276985131, 0, '{"job_id":"00000000-0000-0000-0000-000000000008","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276985131,"deferrals":0,"priority":0,"metadata":{"queuey.unique":"unique:83915475-5927-5a5a-988a-59ec81da4066"},"payload":8}', null),
(1798276985141, 0, '{"job_id":"00000000-0000-0000-0000-000000000009","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276985142,"deferrals":0,"priority":0,"payload":9}', null),
(1798276985148, 0, '{"job_id":"00000000-0000-0000-0000-00000000000a","job_type":"order","queue":"shop.orders","attempt":1,"enqueued_at_ms":1798276985149,"deferrals":0,"priority":0,"payload":10}', null);
insert into queuey_once (name, token, job_id, expires_at) values
('done:84811a7e-07df-54d1-b144-1959acbdc6d8', '01a2b1a9-2b42-7004-8e4c-59a5b0106d92', '00000000-0000-0000-0000-000000000001', 1798881783713),
('effect:be6aa9e6-7359-5f99-980c-e7b70e322b0a', '01a2b1a9-2b60-7123-aead-e51149def14f', '00000000-0000-0000-0000-000000000001', 1798881783702),
('effect:1005960b-dcea-5fc4-8035-cc970bd3ac19', '01a2b1a9-2b72-7068-a6f4-349f93c0360f', '00000000-0000-0000-0000-000000000002', 1798881783668),
('done:66454f3d-ef4b-5ae6-824d-bdf619b617df', '01a2b1a9-2bff-7263-905e-feb6759de879', '00000000-0000-0000-0000-000000000003', 1798881783854),
('effect:66454f3d-ef4b-5ae6-824d-bdf619b617df', '01a2b1a9-2c19-7519-89a8-af3f8d67a1dc', '00000000-0000-0000-0000-000000000003', 1798881783834),
('effect:5280dd6e-4255-5560-aa41-4a37d5c785cc', '01a2b1a9-2c0c-702c-87bd-50d26c1ef4cd', '00000000-0000-0000-0000-000000000004', 1798881783903),
('unique:83915475-5927-5a5a-988a-59ec81da4066', '01a2b1a9-312a-72b9-afd0-90f29ff5b821', '00000000-0000-0000-0000-000000000008', 1798363385131),
('unique:7ffe3cd0-44c9-5029-b664-58df46910307', '01a2b1a9-3135-7110-bf04-9449dc132209', '00000000-0000-0000-0000-000000000009', 1798280585142),
('unique:244b60d5-ecae-559c-b339-e4e3ae5e258a', '01a2b1a9-313c-726f-9083-f4627e18320b', '00000000-0000-0000-0000-00000000000a', 1798276985150);
