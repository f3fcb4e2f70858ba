CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50d-c26d-75c2-acc5-489d5b99c8a4', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2f50d-c304-74c6-8abc-30b91736b42c', 'office.task', '', 'running', '{"job_id":"b4962689-f596-5e5a-8657-619385335f7c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407649538,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-c304-74c6-8abc-30b91736b42c"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799407649555', '1799494049556', '1799494049556', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50d-c331-7764-8e7c-240fd468e749', 'office.task', '', 'failed', '{"job_id":"6277eb81-55f4-5451-b7b6-c0cd81234feb","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407649586,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-c331-7764-8e7c-240fd468e749"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"712a2485-ea1f-5297-ab8a-725dad01834d","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407649586,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-c331-7764-8e7c-240fd468e749"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799407649632', '1799494049633', '9223372036854775807', '1800012449921');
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
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407651168', '-1', '-1', '1799407651168', '1807183651168', '=', '00000000-0000-4000-8000-000000000001', '', '1799407651168', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c260-7258-acf3-2b98d74e93c7', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407679417', '1', '2', '1799407649447', '1800012449448', '=', '', '', '1799407649378', '1799407649416', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c26d-75c2-acc5-489d5b99c8a4', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407649512,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407715513', '1', '2', '1799407649512', '1807183649393', '=', '', '', '1799407649393', '1799407649478', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c27f-704d-ac9b-f2ac58cbcaa2', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407715494', '1', '2', '1799407649493', '1807183649414', '=', '', '', '1799407649414', '1799407649478', '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c299-715e-a374-f5ead30eefbb', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407680437', '1', '2', '1799407650436', '1807183649436', '=', '', '', '1799407649436', '1799407649478', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c2b8-7587-b8ea-426303e03ae8', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407649561,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799407649561', '1800012449562', '=', '', '', '1799407649477', '1799407649534', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c2dd-74a6-9294-707d8606f399', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407649504', '-1', '-1', '1799407649504', '1807183649504', '=', '', '["urgent"]', '1799407649504', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c304-74c6-8abc-30ba3b7382fe', '01a2f50d-c304-74c6-8abc-30b91736b42c', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407679624', '-1', '-1', '1799407649754', '9223372036854775807', '=', '', '', '1799407649548', '1799407649623', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c304-74c6-8abc-30bbea01eaf5', '01a2f50d-c304-74c6-8abc-30b91736b42c', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407649646,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407715647', '-1', '-1', '1799407649646', '9223372036854775807', '=', '', '', '1799407649548', '1799407649623', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c331-7764-8e7c-2410cba6a6cb', '01a2f50d-c331-7764-8e7c-240fd468e749', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407649754,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799407649754', '9223372036854775807', '=', '', '', '1799407649606', '1799407649720', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c3c7-77f5-970a-c77d353f9a38', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407649753', '-1', '-1', '1799407649753', '1807183649753', '=', '', '', '1799407649753', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c3e9-7442-8e19-c4bc2ad44f1d', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407679943', '-1', '-1', '1799407649942', '1807183649770', '=', '', '', '1799407649770', '1799407649942', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c40b-73ed-9141-c7ac2015912c', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407649808', '-1', '-1', '1799407649808', '1807183649808', '=', '', '', '1799407649808', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c41c-70de-9fb2-7a655388efb5', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407651141,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407651141', '1800012451142', '=', '', '', '1799407649857', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c450-7123-9405-4fc5b46ea292', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407649970,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407715971', '1', '2', '1799407649970', '1807183649907', '=', '', '', '1799407649907', '1799407649960', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-c96c-7185-9d48-42703750d9c5', '', 'office.import', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407717181', '-1', '-1', '1799407651257', '1807183717181', '=', '', '', '1799407651257', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-d37c-76ea-b849-f6e3b8a4c440', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407683878', '1', '2', '1799407653927', '1800012453928', '=', '', '', '1799407653784', '1799407653877', '', '');
INSERT INTO queuey_jobs VALUES ('1866d577-6dc7-520d-bea6-50fbcb985985', '01a2f50d-c304-74c6-8abc-30b91736b42c', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407679742', '-1', '-1', '1799407649841', '9223372036854775807', '=', '1866d577-6dc7-520d-bea6-50fbcb985985', '', '1799407649715', '1799407649741', '', '');
INSERT INTO queuey_jobs VALUES ('2799ce8b-47d0-5d5e-997b-33c58c5218cd', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407652049,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407652049', '1800012452050', '=', '2799ce8b-47d0-5d5e-997b-33c58c5218cd', '', '1799407652028', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('346c5f40-f0a9-526e-bf85-d9c1c11cb508', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407653076,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407653076', '1800012453077', '=', '346c5f40-f0a9-526e-bf85-d9c1c11cb508', '', '1799407653037', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('4050266a-c9b9-5836-9f7a-8f00bc35b043', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407651173,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407651173', '1800012451174', '=', '4050266a-c9b9-5836-9f7a-8f00bc35b043', '', '1799407651064', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('7654b3c8-247c-513e-91a7-1a650cb1932c', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407654067,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407654067', '1800012454068', '=', '7654b3c8-247c-513e-91a7-1a650cb1932c', '', '1799407654043', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('ad517b2b-ab2b-5f20-b19e-cec9a4e755f9', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407650103', '-1', '-1', '1799407650103', '1807183650080', '=', 'ad517b2b-ab2b-5f20-b19e-cec9a4e755f9', '', '1799407650080', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('f217f172-6706-5b25-963e-3b11df40d9d3', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407655045,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407655045', '1800012455046', '=', 'f217f172-6706-5b25-963e-3b11df40d9d3', '', '1799407655025', '0', '7574141514587275264', '');
CREATE TABLE `queuey_leaders` (
  `name` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `relay` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `has_broker` bigint(20) NOT NULL,
  `hears_commits` bigint(20) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  `delayed_rows` longtext NOT NULL,
  PRIMARY KEY (`name`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_leaders VALUES ('515e8948-f4a1-5c66-ac56-fe27838e45d0', '01a2f50d-b9ae-7330-a08c-d8ca3d33496c', '1', '0', '1799407661257', '{}');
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
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2f50d-c3e9-7442-8e19-c4bc2ad44f1d:1:1799407649943:1799407679944:0:0 ', '1799407664943');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799407709804');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799407710146');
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
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-c8f4-75e0-9c07-5732cdde71ef', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-c8e1-875b-a735-13b5cb5c255c', '00000000-0000-4000-8000-000000000001', '1800098851048', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:de1a1a91-9688-5c45-9147-e67e5f7830f0', '01a2f50d-c27e-70c1-bc74-c299fad9b01f', '01a2f50d-c247-750b-9113-fd057472acdf', '1799407679417', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:4df7f3f9-1f3e-5887-ab40-94129437c2b0', '01a2f50d-d39d-7648-9930-12edabbdaa7c', '01a2f50d-d36d-7772-9934-5b00e0b9ad98', '1800012453927', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:955a2a9e-2883-5d5b-afcb-53eb44d39f26', '01a2f50d-c446-7003-a3ec-b1d77f2eaae8', '712a2485-ea1f-5297-ab8a-725dad01834d', '1800012449902', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:adc6650d-0530-541a-b18a-dbb9f9caf10a', '01a2f50d-cf21-76da-8e99-7e7aadfb2cf2', '01a2f50d-cece-7797-8fc9-e3346980d05b', '1800012452695', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:e5d16d62-d8b1-5053-84c8-7c841e99bc7e', '01a2f50d-c24d-74a0-b2bf-51dabaac96c4', '01a2f50d-c239-72a4-b5fa-9d4117ab5efc', '1800012449378', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:d10953fe-e31a-5460-9416-3a3ca5c4f5eb', '0000f50d-c254-8698-aacb-62352cb909dc', '01a2f50d-c23c-7157-a79c-d822a01dd5a8', '1800012449369', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-d37d-866b-b2f7-08c3ebd6f3a6', '01a2f50d-d37c-76ea-b849-f6e3b8a4c440', '1799494053760', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-d36d-8772-9934-5b021e914cca', '01a2f50d-d36d-7772-9934-5b00e0b9ad98', '1799494053758', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-ca64-8774-bc9f-388ffaa762f7', '01a2f50d-c9e4-7084-9403-ee0406316570', '1799407717430', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:d768b106-d2c1-59d2-b698-b273add855be', '01a2f50d-c37b-75de-bc76-6fc369bde8c9', '01a2f50d-c304-74c6-8abc-30ba3b7382fe', '1801999649715', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-c98e-7073-b701-0706f32a0f39', '01a2f50d-c96c-7185-9d48-42703750d9c5', '1800098917243', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:facb8772-f1fe-5f39-b1e6-25fb265206da', '01a2f50d-c9aa-713f-af1b-9b672a41b18c', '01a2f50d-c96c-7185-9d48-42703750d9c5', '1800098917244', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192524b90014cf152cb', '01a2f50d-bdd9-70ed-989d-ff32415c2907', '00000000-0000-0000-0000-000000000000', '1799407678221', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:a925c860-63c4-5dc9-9f18-8e36079d26ef', '01a2f50d-c945-72ed-b00f-756232eadda5', '00000000-0000-4000-8000-000000000001', '1800098849830', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:facb8772-f1fe-5f39-b1e6-25fb265206da', '01a2f50d-c9ab-7210-9fef-eb3e1402799f', '01a2f50d-c96c-7185-9d48-42703750d9c5', '1800098917244', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-c542-71e4-909e-839cae5242af', 'ad517b2b-ab2b-5f20-b19e-cec9a4e755f9', '1799494050117', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-cc69-77ee-bd9e-489ca331e261', '01a2f50d-cc69-77ee-bd9e-489b01117cd8', '1799407717946', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-ced3-761f-b00a-3725c3015957', '01a2f50d-cece-7797-8fc9-e3346980d05b', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-cef1-806a-b4c5-d9ab543ad06e', '01a2f50d-cef1-706a-b4c5-d9a90a4df65b', '1799494118601', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-d37d-866b-b2f7-08c3ebd6f3a6', '01a2f50d-d37c-76ea-b849-f6e3b8a4c440', '1799494053758', '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-d379-7322-9198-31a5f5c52f06', '01a2f50d-d36d-7772-9934-5b00e0b9ad98', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-d36d-8772-9934-5b021e914cca', '01a2f50d-d36d-7772-9934-5b00e0b9ad98', '1799494053753', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-cece-8797-8fc9-e336d9ad444c', '01a2f50d-cece-7797-8fc9-e3346980d05b', '1799494052560', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50d-d37e-70b8-9129-ec2974b8dac6', '01a2f50d-d37c-76ea-b849-f6e3b8a4c440', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-cf05-7782-8c11-f49653066e57', '01a2f50d-cef1-706a-b4c5-d9a90a4df65b', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-c96e-8104-b081-c7712010b2a9', '01a2f50d-c96c-7185-9d48-42703750d9c5', '1799494117187', '', 'office.import', 'office.work', 'price', '1799407717187', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-cf57-8480-8bda-3fe0666e25d8', '01a2f50d-cf55-76eb-be31-241ce4df340b', '1799580452696', '', 'office.task', 'office.work', 'task debounced', '1799407718696', '1799494052696', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-c955-8297-a2eb-4f64451bf2b1', '00000000-0000-4000-8000-000000000001', '1799494051158', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799407651157', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-cf60-732c-8cfb-58470e151e79', '01a2f50d-cf55-76eb-be31-241ce4df340b', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-76192fe5a18f', '0001f50d-cf39-85dc-b50b-761a1060675e', '01a2f50d-cf15-73f8-81c0-bcbcbed60156', '1799494118674', '', 'office.task', 'office.work', 'task until its start', '1799407718674', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-c955-7297-a2eb-4f66f449e439', '01a2f50d-c41c-70de-9fb2-7a655388efb5', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-c981-720d-be4a-279976a5297b', '01a2f50d-c450-7123-9405-4fc5b46ea292', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=37 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('15', '6462115605337540607', '0', '{"job_id":"01a2f50d-c3c7-77f5-970a-c77d353f9a38","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407649736,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('18', '6380560476912322559', '0', '{"job_id":"01a2f50d-c40b-73ed-9141-c7ac2015912c","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407649804,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('21', '7574141514587277311', '0', '{"job_id":"ad517b2b-ab2b-5f20-b19e-cec9a4e755f9","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407650002,"deferrals":0,"priority":0,"due_at_ms":1799407650000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '1799407717251', '0', '{"job_id":"01a2f50d-c96c-7185-9d48-42703750d9c5","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407651181,"deferrals":0,"priority":0,"due_at_ms":1799407717181,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('26', '1799407717949', '0', '{"job_id":"01a2f50d-cc69-77ee-bd9e-489b01117cd8","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407651894,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-820b2d13685a","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('27', '1799407685441', '0', '{"job_id":"01a2f50d-ce55-70d4-9093-27b2d0b009b4","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407652438,"deferrals":0,"priority":0,"due_at_ms":1799407685438,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('28', '1799407718500', '0', '{"job_id":"01a2f50d-ce92-7071-b043-90bdb96a0cf4","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407652499,"deferrals":0,"priority":0,"due_at_ms":1799407718499,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '1799407718526', '0', '{"job_id":"01a2f50d-cea1-72fa-84bf-2facf5159832","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407652514,"deferrals":0,"priority":0,"due_at_ms":1799407718514,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('31', '1799407718621', '0', '{"job_id":"01a2f50d-cef1-706a-b4c5-d9a90a4df65b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407652594,"deferrals":0,"priority":0,"due_at_ms":1799407718594,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('32', '1799407718675', '0', '{"job_id":"01a2f50d-cf15-73f8-81c0-bcbcbed60156","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407652630,"deferrals":0,"priority":0,"due_at_ms":1799407718630,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-76192fe5a18f","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('33', '1799407718709', '0', '{"job_id":"01a2f50d-cf55-76eb-be31-241ce4df340b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407652694,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('36', '1799407658950', '0', '{"job_id":"01a2f50d-d36d-7772-9934-5b00e0b9ad98","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407653742,"deferrals":0,"priority":0,"metadata":{"queuey.unique":"unique:b905cb07-6da4-5bf9-9a26-4c09f560129d"},"payload":{"case":{"name":"task locked","plan":"Locked"}},"started":true}', NULL, '');
CREATE TABLE `queuey_schema` (
  `version` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
INSERT INTO queuey_schema VALUES ('1');
INSERT INTO queuey_schema VALUES ('2');
INSERT INTO queuey_schema VALUES ('3');
INSERT INTO queuey_schema VALUES ('4');
INSERT INTO queuey_schema VALUES ('5');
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
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-c960-4000-8000-000000000001', '0', '1801999651168');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799407651020', '1802086051171');
INSERT INTO queuey_tags VALUES ('01a2f50d-c2dd-74a6-9294-707d8606f399', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-c2dd-74a6-9294-707d8606f399', '1799407649502', '1801999649504');
INSERT INTO queuey_tags VALUES ('1866d577-6dc7-520d-bea6-50fbcb985985', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-c3b3-520d-bea6-50fbcb985985', '0', '1801999649715');
INSERT INTO queuey_tags VALUES ('2799ce8b-47d0-5d5e-997b-33c58c5218cd', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-ccbc-5d5e-997b-33c58c5218cd', '0', '1801999652028');
INSERT INTO queuey_tags VALUES ('346c5f40-f0a9-526e-bf85-d9c1c11cb508', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-d0ad-526e-bf85-d9c1c11cb508', '0', '1801999653037');
INSERT INTO queuey_tags VALUES ('4050266a-c9b9-5836-9f7a-8f00bc35b043', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-c8f8-5836-9f7a-8f00bc35b043', '0', '1801999651064');
INSERT INTO queuey_tags VALUES ('7654b3c8-247c-513e-91a7-1a650cb1932c', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-d49b-513e-91a7-1a650cb1932c', '0', '1801999654043');
INSERT INTO queuey_tags VALUES ('ad517b2b-ab2b-5f20-b19e-cec9a4e755f9', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-c520-5f20-b19e-cec9a4e755f9', '0', '1801999650080');
INSERT INTO queuey_tags VALUES ('f217f172-6706-5b25-963e-3b11df40d9d3', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-d871-5b25-963e-3b11df40d9d3', '0', '1801999655025');
