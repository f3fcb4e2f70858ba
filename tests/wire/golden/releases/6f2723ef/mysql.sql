CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50d-51c7-75a3-9a32-f67af6b96143', '1', '"page 2"');
CREATE TABLE `queuey_groups` (
  `id` varchar(36) NOT NULL,
  `name` text NOT NULL,
  `scope` text NOT NULL,
  `state` text NOT NULL,
  `on_success` longtext NOT NULL,
  `on_failure` longtext NOT NULL,
  `on_end` longtext NOT NULL,
  `fired` bigint(20) NOT NULL,
  `total` bigint(20) NOT NULL,
  `waiting` bigint(20) NOT NULL,
  `running` bigint(20) NOT NULL,
  `retrying` bigint(20) NOT NULL,
  `succeeded` bigint(20) NOT NULL,
  `dead` bigint(20) NOT NULL,
  `discarded` bigint(20) NOT NULL,
  `cancelled` bigint(20) NOT NULL,
  `created_at` bigint(20) NOT NULL,
  `deadline_at` bigint(20) NOT NULL,
  `check_at` bigint(20) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_groups_check` (`check_at`),
  KEY `queuey_groups_expiry` (`expires_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_groups VALUES ('01a2f50d-51fe-7419-a92b-087c4aa2f957', 'office.task', '', 'running', '{"job_id":"e4e892b4-497a-5383-a27c-5cc0411e496d","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407620606,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-51fe-7419-a92b-087c4aa2f957"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799407620614', '1799494020615', '1799494020615', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50d-5210-7093-b7a4-0511c59746ff', 'office.task', '', 'failed', '{"job_id":"f33fd1e4-49b1-505e-a75b-bd6bbf998005","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407620616,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-5210-7093-b7a4-0511c59746ff"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"023aa759-e625-5dfe-91cd-4f6932a06b63","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407620616,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-5210-7093-b7a4-0511c59746ff"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799407620636', '1799494020637', '9223372036854775807', '1800012421482');
CREATE TABLE `queuey_jobs` (
  `id` varchar(36) NOT NULL,
  `group_id` varchar(36) NOT NULL,
  `job_type` text NOT NULL,
  `queue` text NOT NULL,
  `state` text NOT NULL,
  `errors` text NOT NULL,
  `answer` longtext NOT NULL,
  `run` bigint(20) NOT NULL,
  `attempt` bigint(20) NOT NULL,
  `replays` bigint(20) NOT NULL,
  `cancelling` bigint(20) NOT NULL,
  `due_at` bigint(20) NOT NULL,
  `done` bigint(20) NOT NULL,
  `total` bigint(20) NOT NULL,
  `updated_at` bigint(20) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  `owner` varchar(256) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  `job_id` varchar(36) NOT NULL DEFAULT '',
  `tags` longtext DEFAULT NULL,
  `enqueued_at` bigint(20) NOT NULL DEFAULT 0,
  `started_at` bigint(20) NOT NULL DEFAULT 0,
  `limit_id` varchar(20) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL DEFAULT '',
  `successor` longtext DEFAULT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_jobs_expiry` (`expires_at`),
  KEY `queuey_jobs_group` (`group_id`,`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407622664', '-1', '-1', '1799407622664', '1807183622664', '=', '00000000-0000-4000-8000-000000000001', '', '1799407622664', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51c0-762e-9feb-3cf3cf17ff5c', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407651266', '1', '2', '1799407621289', '1800012421290', '=', '', '', '1799407620545', '1799407621265', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51c7-75a3-9a32-f67af6b96143', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407621412,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407687413', '1', '2', '1799407621412', '1807183620552', '=', '', '', '1799407620552', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51d1-7413-b6d3-e24b084aa807', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407687321', '1', '2', '1799407621320', '1807183620561', '=', '', '', '1799407620561', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51e3-7355-a746-ed9b8f7edde4', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407652282', '1', '2', '1799407622281', '1807183620586', '=', '', '', '1799407620586', '1799407621265', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51f9-71bf-880c-15ade934c52b', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407621320,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799407621320', '1800012421321', '=', '', '', '1799407620602', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51fb-704e-a529-48eea00ca039', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407620603', '-1', '-1', '1799407620603', '1807183620603', '=', '', '["urgent"]', '1799407620603', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51fe-7419-a92b-087d3eedc65d', '01a2f50d-51fe-7419-a92b-087c4aa2f957', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407651274', '-1', '-1', '1799407621455', '9223372036854775807', '=', '', '', '1799407620606', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-51fe-7419-a92b-087e439b5099', '01a2f50d-51fe-7419-a92b-087c4aa2f957', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407621320,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407687321', '-1', '-1', '1799407621320', '9223372036854775807', '=', '', '', '1799407620606', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5214-7336-9ef0-20d98cef787f', '01a2f50d-5210-7093-b7a4-0511c59746ff', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407621320,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799407621320', '9223372036854775807', '=', '', '', '1799407620632', '1799407621273', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5264-71e7-b2fc-08a1a43a93bc', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407620720', '-1', '-1', '1799407620720', '1807183620720', '=', '', '', '1799407620720', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5289-7604-b7aa-bedd1ae310d2', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407651450', '-1', '-1', '1799407621449', '1807183620748', '=', '', '', '1799407620748', '1799407621449', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5295-70ed-8c2c-e2b3892e289d', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407620758', '-1', '-1', '1799407620758', '1807183620758', '=', '', '', '1799407620758', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-52a4-74b2-8af0-0cca0ccb14ab', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407622621,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407622621', '1800012422622', '=', '', '', '1799407620806', '0', '', '');
INSERT INTO queuey_jobs VALUES ('12951029-efbf-5591-9d66-e2c483d8a742', '01a2f50d-51fe-7419-a92b-087c4aa2f957', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407651507', '-1', '-1', '1799407621535', '9223372036854775807', '=', '12951029-efbf-5591-9d66-e2c483d8a742', '', '1799407621386', '1799407621506', '', '');
INSERT INTO queuey_jobs VALUES ('321049f1-7236-5594-95d0-28f4e92d9b71', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407625058', '-1', '-1', '1799407625058', '1807183625048', '=', '321049f1-7236-5594-95d0-28f4e92d9b71', '', '1799407625048', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('366306b6-adb0-5761-82dd-b49aa857d87d', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407622036', '-1', '-1', '1799407622036', '1807183622035', '=', '366306b6-adb0-5761-82dd-b49aa857d87d', '', '1799407622035', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('d316d389-3b81-5a9d-a7c3-ef3d60f61428', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407621026', '-1', '-1', '1799407621026', '1807183621024', '=', 'd316d389-3b81-5a9d-a7c3-ef3d60f61428', '', '1799407621024', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407624052', '-1', '-1', '1799407624052', '1807183624050', '=', 'daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '', '1799407624050', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407623029', '-1', '-1', '1799407623029', '1807183623026', '=', 'fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '', '1799407623026', '0', '7574141514587275264', '');
CREATE TABLE `queuey_limits` (
  `id` varchar(20) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `scope` text NOT NULL,
  `queue_set` text NOT NULL,
  `name` text NOT NULL,
  `key_text` text NOT NULL,
  `job_limit` bigint(20) NOT NULL,
  `own_limit` bigint(20) NOT NULL,
  `held_lines` text NOT NULL,
  `patience` bigint(20) NOT NULL,
  `places` longtext CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `check_at` bigint(20) NOT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_limits_check` (`check_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2f50d-5289-7604-b7aa-bedd1ae310d2:1:1799407621451:1799407651452:0:0 ', '1799407651360');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799407681360');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799407681038');
CREATE TABLE `queuey_once` (
  `name` varchar(64) NOT NULL,
  `token` varchar(36) NOT NULL,
  `job_id` varchar(36) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  `job_type` text CHARACTER SET utf8mb4 COLLATE utf8mb4_bin DEFAULT NULL,
  `queues` text DEFAULT NULL,
  `key_text` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin DEFAULT NULL,
  `due_at` bigint(20) DEFAULT NULL,
  `latest_at` bigint(20) DEFAULT NULL,
  `key_mode` varchar(16) DEFAULT NULL,
  PRIMARY KEY (`name`),
  KEY `queuey_once_expiry` (`expires_at`),
  KEY `queuey_once_holder` (`job_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-59a0-7755-960b-e2150dbaedbc', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '01a2f50d-5991-7372-8d34-1c8fe194c160', '00000000-0000-4000-8000-000000000001', '1800098822547', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:15981eb5-6043-5586-9b12-1b8c23258ba2', '01a2f50d-5f57-711d-a412-9d5fcf0980d2', '01a2f50d-5ee1-717f-9912-4bc1216f89f0', '1799407654030', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:f0c065ec-85de-5a6d-abe3-53c7c50a859c', '01a2f50d-548a-77bb-b93e-acf460b2d5d4', '01a2f50d-51a9-72cb-9144-6a7bb615cfab', '1799407651315', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:15981eb5-6043-5586-9b12-1b8c23258ba2', '01a2f50d-5f57-711d-a412-9d5fcf0980d2', '01a2f50d-5ee1-717f-9912-4bc1216f89f0', '1800012424058', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:3f1dd7d3-d17f-5e72-ab69-64cdfa6eeebb', '01a2f50d-5aa5-7220-ad4e-6e16451cfbc4', '01a2f50d-5a42-70b8-867e-dfbee11f3fab', '1800012422882', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:4dc0fc16-ef47-5589-a2d6-e1f73cd9798d', '01a2f50d-5481-73a7-87ac-de3a49a1b864', '01a2f50d-519c-7468-a126-b79f059befc2', '1800012421387', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:db0bf5b1-9fd4-5d8c-a4bc-bb6094d822bc', '01a2f50d-5543-75a3-b236-9fc8edf2ede5', '023aa759-e625-5dfe-91cd-4f6932a06b63', '1800012421467', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:9bb1d455-c6e5-5192-8b78-21f527aec62c', '01a2f50d-5519-71c8-9fdd-ae3c5c262691', '01a2f50d-51a1-759b-9b1f-61cc2a579ab3', '1800012421410', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:6805271d-15d4-588d-97ca-64a6573d31f9', '01a2f50d-54ea-7073-ac44-d467d791323e', '01a2f50d-51fe-7419-a92b-087d3eedc65d', '1801999621361', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192aa6dc84764a05bc5', '01a2f50d-47c6-77d4-924b-f7d25d712d94', '00000000-0000-0000-0000-000000000000', '1799407647992', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:7f58c300-8cb7-5275-ad29-190160aa3019', '01a2f50d-59d0-778a-856f-e368cfcc1658', '00000000-0000-4000-8000-000000000001', '1800098820803', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-5a5e-7399-881e-8fe7268c25e1', '01a2f50d-5a42-70b8-867e-dfbee11f3fab', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-5a85-70b3-b4c5-7b2333f611a5', '01a2f50d-5a7e-734f-a272-fc4b5da98fa6', '1799494088790', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-5ee5-71e2-b813-55bf05deb428', '01a2f50d-5ee1-717f-9912-4bc1216f89f0', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '01a2f50d-5ee2-74dd-bbb0-62e97e458f64', '01a2f50d-5ee1-717f-9912-4bc1216f89f0', '1799494023909', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-5a50-744b-b49e-139205286d28', '01a2f50d-5a42-70b8-867e-dfbee11f3fab', '1799494022746', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-5a88-7067-abef-fe7de80cb915', '01a2f50d-5a7e-734f-a272-fc4b5da98fa6', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50d-5ac3-706c-8ca0-01ef5d8ebcd4', '01a2f50d-5abb-731f-b029-9e87551514b7', '1799580422864', '', 'office.task', 'office.work', 'task debounced', '1799407688864', '1799494022864', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '01a2f50d-59f9-73e0-bae3-3f4c1dc82223', '00000000-0000-4000-8000-000000000001', '1799494022650', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799407622649', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-5aa4-70e2-9538-807a19a54025', '01a2f50d-5a96-73d7-b13c-c20a2f7114f8', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-5adf-7687-aaca-7c052d658c64', '01a2f50d-5abb-731f-b029-9e87551514b7', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50d-5a98-739f-9092-87cd7f7bbc6f', '01a2f50d-5a96-73d7-b13c-c20a2f7114f8', '1799494088813', '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-59fb-74df-8691-5dc90499d66a', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=34 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('14', '6462115605337540607', '0', '{"job_id":"01a2f50d-5264-71e7-b2fc-08a1a43a93bc","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407620709,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('16', '6380560476912322559', '0', '{"job_id":"01a2f50d-5295-70ed-8c2c-e2b3892e289d","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407620758,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('18', '7574141514587277311', '0', '{"job_id":"d316d389-3b81-5a9d-a7c3-ef3d60f61428","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407621005,"deferrals":0,"priority":0,"due_at_ms":1799407621000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('21', '7574141514587277311', '0', '{"job_id":"366306b6-adb0-5761-82dd-b49aa857d87d","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622002,"deferrals":0,"priority":0,"due_at_ms":1799407622000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '1799407655686', '0', '{"job_id":"01a2f50d-5a1c-737f-80ac-4da36fa9231f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622685,"deferrals":0,"priority":0,"due_at_ms":1799407655685,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('24', '1799407688698', '0', '{"job_id":"01a2f50d-5a29-7287-aa00-f7b675b6fa25","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622698,"deferrals":0,"priority":0,"due_at_ms":1799407688698,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('25', '1799407688704', '0', '{"job_id":"01a2f50d-5a2e-72cd-9a80-f7b1d1ce132d","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407622703,"deferrals":0,"priority":0,"due_at_ms":1799407688703,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('27', '1799407688806', '0', '{"job_id":"01a2f50d-5a7e-734f-a272-fc4b5da98fa6","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622783,"deferrals":0,"priority":0,"due_at_ms":1799407688783,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('28', '1799407688832', '0', '{"job_id":"01a2f50d-5a96-73d7-b13c-c20a2f7114f8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622807,"deferrals":0,"priority":0,"due_at_ms":1799407688807,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '1799407688901', '0', '{"job_id":"01a2f50d-5abb-731f-b029-9e87551514b7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622844,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('30', '7574141514587277311', '0', '{"job_id":"fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407623002,"deferrals":0,"priority":0,"due_at_ms":1799407623000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('32', '7574141514587277311', '0', '{"job_id":"daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624007,"deferrals":0,"priority":0,"due_at_ms":1799407624000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('33', '7574141514587277311', '0', '{"job_id":"321049f1-7236-5594-95d0-28f4e92d9b71","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407625005,"deferrals":0,"priority":0,"due_at_ms":1799407625000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
CREATE TABLE `queuey_schema` (
  `version` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
INSERT INTO queuey_schema VALUES ('1');
INSERT INTO queuey_schema VALUES ('2');
INSERT INTO queuey_schema VALUES ('3');
INSERT INTO queuey_schema VALUES ('4');
CREATE TABLE `queuey_tags` (
  `tagged` varchar(36) NOT NULL,
  `tag` varchar(36) NOT NULL,
  `place` varchar(36) NOT NULL,
  `tagged_at` bigint(20) NOT NULL,
  `check_at` bigint(20) NOT NULL,
  PRIMARY KEY (`tagged`,`tag`),
  KEY `queuey_tags_place` (`tag`,`place`),
  KEY `queuey_tags_check` (`check_at`)
) ENGINE=InnoDB DEFAULT CHARSET=ascii COLLATE=ascii_general_ci;
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5a08-4000-8000-000000000001', '0', '1801999622664');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799407622546', '1802086022677');
INSERT INTO queuey_tags VALUES ('01a2f50d-51fb-704e-a529-48eea00ca039', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-51fb-704e-a529-48eea00ca039', '1799407620604', '1801999620603');
INSERT INTO queuey_tags VALUES ('12951029-efbf-5591-9d66-e2c483d8a742', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-550a-5591-9d66-e2c483d8a742', '0', '1801999621386');
INSERT INTO queuey_tags VALUES ('321049f1-7236-5594-95d0-28f4e92d9b71', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-6358-5594-95d0-28f4e92d9b71', '0', '1801999625048');
INSERT INTO queuey_tags VALUES ('366306b6-adb0-5761-82dd-b49aa857d87d', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5793-5761-82dd-b49aa857d87d', '0', '1801999622035');
INSERT INTO queuey_tags VALUES ('d316d389-3b81-5a9d-a7c3-ef3d60f61428', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-53a0-5a9d-a7c3-ef3d60f61428', '0', '1801999621024');
INSERT INTO queuey_tags VALUES ('daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5f72-5fc1-ab34-617d18b3cfc2', '0', '1801999624050');
INSERT INTO queuey_tags VALUES ('fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5b72-5fe5-935c-d46b051b8c82', '0', '1801999623026');
