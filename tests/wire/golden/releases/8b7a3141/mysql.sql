CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50e-2cbd-77ce-b6a7-d931a8a29d2c', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2f50e-2e71-778f-862c-861542feb10f', 'office.task', '', 'running', '{"job_id":"65634f37-3af8-557a-baef-66ae58bf4415","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677002,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-2e71-778f-862c-861542feb10f"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799407677050', '1799494077051', '1799494077051', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50e-2eb6-7321-b2d5-cff3adab9b86', 'office.task', '', 'failed', '{"job_id":"80ea4706-8be3-5928-8ede-870995aa6976","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677058,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-2eb6-7321-b2d5-cff3adab9b86"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"ae6abb10-c2f8-507a-a713-87f76b145647","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677058,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-2eb6-7321-b2d5-cff3adab9b86"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799407677199', '1799494077200', '9223372036854775807', '1800012477977');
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
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407679310', '-1', '-1', '1799407679310', '1807183679310', '=', '00000000-0000-4000-8000-000000000001', '', '1799407679310', '0', '', '');
INSERT INTO queuey_jobs VALUES ('0162ae61-a7d2-5805-9c7e-ff335de80ad1', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407678315,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407678315', '1800012478316', '=', '0162ae61-a7d2-5805-9c7e-ff335de80ad1', '', '1799407678152', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2c95-7396-9494-c30829a08026', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407706751', '1', '2', '1799407676927', '1800012476928', '=', '', '', '1799407676574', '1799407676750', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2cbd-77ce-b6a7-d931a8a29d2c', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407677103,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407743104', '1', '2', '1799407677103', '1807183676621', '=', '', '', '1799407676621', '1799407676750', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2d09-728e-bdab-ea2de5fe16a7', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407743104', '1', '2', '1799407677103', '1807183676704', '=', '', '', '1799407676704', '1799407676907', '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2db9-77bf-89de-b3d26d1e594a', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407708351', '1', '2', '1799407678350', '1807183676885', '=', '', '', '1799407676885', '1799407677103', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2e0a-7008-9360-60a6fb1ca88c', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407677394,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799407677394', '1800012477395', '=', '', '', '1799407676953', '1799407677244', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2e41-75ea-937a-3452f1acfa5a', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407676997', '-1', '-1', '1799407676997', '1807183676997', '=', '', '["urgent"]', '1799407676997', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2e71-778f-862c-86167b693fbf', '01a2f50e-2e71-778f-862c-861542feb10f', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407707245', '-1', '-1', '1799407677710', '9223372036854775807', '=', '', '', '1799407677049', '1799407677244', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2e71-778f-862c-861762bc4bb2', '01a2f50e-2e71-778f-862c-861542feb10f', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407677394,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407743395', '-1', '-1', '1799407677394', '9223372036854775807', '=', '', '', '1799407677049', '1799407677244', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2eb6-7321-b2d5-cff4aca08776', '01a2f50e-2eb6-7321-b2d5-cff3adab9b86', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407677848,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799407677848', '9223372036854775807', '=', '', '', '1799407677154', '1799407677619', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2f7d-7726-bee2-74090da56f1a', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407677309', '-1', '-1', '1799407677309', '1807183677309', '=', '', '', '1799407677309', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2f81-7555-bb4f-17db70d92e57', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407707747', '-1', '-1', '1799407677746', '1807183677317', '=', '', '', '1799407677317', '1799407677746', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-3015-737c-8361-733bc147590f', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407677593', '-1', '-1', '1799407677593', '1807183677593', '=', '', '', '1799407677593', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-3141-7520-8652-45460e4495df', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407679220,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407679220', '1800012479221', '=', '', '', '1799407677858', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-31d6-7697-bae9-effcec7a485f', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407678109,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407744110', '1', '2', '1799407678109', '1807183677975', '=', '', '', '1799407677975', '1799407678053', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-3767-71f4-9dcc-d80f80898f86', '', 'office.import', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407745336', '-1', '-1', '1799407679365', '1807183745336', '=', '', '', '1799407679365', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-41bf-7407-b661-88531110b2d5', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407712136', '1', '2', '1799407682243', '1800012482244', '=', '', '', '1799407682001', '1799407682135', '', '');
INSERT INTO queuey_jobs VALUES ('24a6b631-0d5d-51b1-ae97-9611e06b47ec', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407682135,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407682135', '1800012482136', '=', '24a6b631-0d5d-51b1-ae97-9611e06b47ec', '', '1799407682097', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('54ad7b9a-dcf5-5255-93f4-fba2cc189051', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407679267,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407679267', '1800012479268', '=', '54ad7b9a-dcf5-5255-93f4-fba2cc189051', '', '1799407679080', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('5ab8e03c-57dc-58b2-8647-d14216b66350', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407681200,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407681200', '1800012481201', '=', '5ab8e03c-57dc-58b2-8647-d14216b66350', '', '1799407681100', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('697f0f56-51d3-5a12-893a-c78dd892bfdb', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407684073,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407684073', '1800012484074', '=', '697f0f56-51d3-5a12-893a-c78dd892bfdb', '', '1799407684033', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('9eb55b1b-91fd-548e-90f5-250b6b45d72d', '01a2f50e-2e71-778f-862c-861542feb10f', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407707747', '-1', '-1', '1799407677848', '9223372036854775807', '=', '9eb55b1b-91fd-548e-90f5-250b6b45d72d', '', '1799407677381', '1799407677746', '', '');
INSERT INTO queuey_jobs VALUES ('dadbdb9d-0501-5d32-b6fb-8cabc223cdbd', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407683112,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407683112', '1800012483113', '=', 'dadbdb9d-0501-5d32-b6fb-8cabc223cdbd', '', '1799407683063', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407677451', '-1', '-1', '1799407677451', '1807183677435', '=', 'e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '', '1799407677435', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('ee3a74cf-6854-571e-9148-b18d7ec9db24', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407680235,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407680235', '1800012480236', '=', 'ee3a74cf-6854-571e-9148-b18d7ec9db24', '', '1799407680110', '0', '7574141514587275264', '');
CREATE TABLE `queuey_leaders` (
  `name` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `relay` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `has_broker` bigint(20) NOT NULL,
  `hears_commits` bigint(20) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  `delayed_rows` longtext NOT NULL,
  PRIMARY KEY (`name`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_leaders VALUES ('3eccd29b-b4ce-58b3-8566-2c4a16d934f9', '01a2f50e-22b7-74a8-9c43-2b858889eefb', '1', '0', '1799407688286', '');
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
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2f50e-2f81-7555-bb4f-17db70d92e57:1:1799407677747:1799407707748:0:0 ', '1799407692747');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799407737608');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799407737632');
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
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50e-36c1-707e-bc5d-2af111bd3ed2', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50e-369d-85c4-a129-7025f84558c4', '00000000-0000-4000-8000-000000000001', '1800098879152', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:d07d20aa-997b-5425-bfc5-b5330d3e8907', '01a2f50e-2ca9-71a7-88b0-9c4867f856eb', '01a2f50e-2c5d-7582-9f0a-ef0046e07701', '1799407706605', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:067796a5-5fe7-5ff0-9cc6-a0aa7245392b', '01a2f50e-3d5b-76bd-9677-11ce70dc181d', '01a2f50e-3d02-75a3-b68b-33d605674d35', '1800012480898', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:23067092-e0d5-55ea-8558-4a16f33723cb', '01a2f50e-2ca9-71a7-88b0-9c4692ecaeb4', '01a2f50e-2c1f-7077-b165-f82721a9e101', '1800012476661', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:418ed79d-8488-5426-8ec2-fccaf11679dc', '01a2f50e-31e1-731b-8e9b-0d1604d2456b', 'ae6abb10-c2f8-507a-a713-87f76b145647', '1800012477957', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:fdea2ce6-fe8c-5e6d-9527-cb7a0beafe98', '01a2f50e-41e8-713c-9db1-efb42ede7068', '01a2f50e-41bc-75de-b49a-7f8271d944bb', '1800012482207', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:5d1871bb-d563-59d4-b20a-eb39b0adbb27', '0000f50e-2cdd-828a-85c4-79a956a102b8', '01a2f50e-2c3b-70fd-b55f-a0f3f2502893', '1800012476641', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50e-41c0-87c2-b9af-19090a804247', '01a2f50e-41bf-7407-b661-88531110b2d5', '1799494081993', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50e-41bc-85de-b49a-7f8576fea849', '01a2f50e-41bc-75de-b49a-7f8271d944bb', '1799494081984', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-387f-8422-abed-54d33bd37027', '01a2f50e-3795-76b1-8134-1e263dd0ebdb', '1799407745621', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:8e9eb25e-139f-534e-b47b-218d8953300d', '01a2f50e-2f96-76c9-85ba-2ca7b1a85beb', '01a2f50e-2e71-778f-862c-86167b693fbf', '1801999677341', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50e-3777-70a9-9c80-61add969f37b', '01a2f50e-3767-71f4-9dcc-d80f80898f86', '1800098945357', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:bf6dcd30-8f78-5adc-b3dd-d50eb318b62a', '01a2f50e-377d-70d0-9be4-ce7bd3f1a741', '01a2f50e-3767-71f4-9dcc-d80f80898f86', '1800098945362', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af519297c627aa3f4359e9', '01a2f50e-2769-7314-8a29-6b0c953bfb3a', '00000000-0000-0000-0000-000000000000', '1799407705249', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:33467004-277f-53bd-bcb2-785eef6e8a4e', '01a2f50e-36f2-716f-875a-52b3d9ccbb80', '00000000-0000-4000-8000-000000000001', '1800098877794', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:bf6dcd30-8f78-5adc-b3dd-d50eb318b62a', '01a2f50e-3781-77f0-8e66-8998bac9bdaa', '01a2f50e-3767-71f4-9dcc-d80f80898f86', '1800098945362', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50e-3052-7372-af6f-709145b48d9b', 'e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '1799494077532', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-3af1-7374-a28e-8759c7e90201', '01a2f50e-3af1-7374-a28e-8758fe7f2812', '1799407746242', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-3d18-7226-9cdd-8f3228273246', '01a2f50e-3d02-75a3-b68b-33d605674d35', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-3d32-8740-8ca3-8ea1ca02a5bd', '01a2f50e-3d32-7740-8ca3-8e9e1b4ecff1', '1799494146821', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50e-41c0-87c2-b9af-19090a804247', '01a2f50e-41bf-7407-b661-88531110b2d5', '1799494081985', '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50e-41be-7187-bfa3-30862f159332', '01a2f50e-41bc-75de-b49a-7f8271d944bb', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50e-41bc-85de-b49a-7f8576fea849', '01a2f50e-41bc-75de-b49a-7f8271d944bb', '1799494081982', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-3d02-85a3-b68b-33d9c9e1bec4', '01a2f50e-3d02-75a3-b68b-33d605674d35', '1799494080773', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50e-41c0-77c2-b9af-190bec34afad', '01a2f50e-41bf-7407-b661-88531110b2d5', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-3d44-76a8-ba8f-a1e6dd9090ce', '01a2f50e-3d32-7740-8ca3-8e9e1b4ecff1', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50e-376c-8169-99f9-ab6cd9f38f05', '01a2f50e-3767-71f4-9dcc-d80f80898f86', '1799494145342', '', 'office.import', 'office.work', 'price', '1799407745342', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-3d8e-83c5-926f-d2141a693726', '01a2f50e-3d7d-7057-968b-1e3e0e5f162a', '1799580480924', '', 'office.task', 'office.work', 'task debounced', '1799407746924', '1799494080924', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50e-3734-8394-b693-a751b73adbe8', '00000000-0000-4000-8000-000000000001', '1799494079287', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799407679286', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-3d6e-73a3-8344-0816f26d0315', '01a2f50e-3d6a-72e8-aaed-f69ab791a01c', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-3dab-7241-b64a-1f8cbdd7937e', '01a2f50e-3d7d-7057-968b-1e3e0e5f162a', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-3d6b-818a-a1ba-cee68fb68efa', '01a2f50e-3d6a-72e8-aaed-f69ab791a01c', '1799494146876', '', 'office.task', 'office.work', 'task until its start', '1799407746876', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50e-3739-7108-a7a2-49ef958047b9', '01a2f50e-3141-7520-8652-45460e4495df', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50e-3770-7076-9d8f-a44314ef2343', '01a2f50e-31d6-7697-bae9-effcec7a485f', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50e-3a5b-7197-b3f7-da9d5f77e762', '01a2f50e-3795-76b1-8134-1e263dd0ebdb', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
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
INSERT INTO queuey_outbox VALUES ('14', '6462115605337540607', '0', '{"job_id":"01a2f50e-2f7d-7726-bee2-74090da56f1a","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677310,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('17', '6380560476912322559', '0', '{"job_id":"01a2f50e-3015-737c-8361-733bc147590f","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677462,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('18', '7574141514587277311', '0', '{"job_id":"e8ec8698-5e97-54fa-91cf-e3239bcb9b91","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407677027,"deferrals":0,"priority":0,"due_at_ms":1799407677000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '1799407745363', '0', '{"job_id":"01a2f50e-3767-71f4-9dcc-d80f80898f86","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407679336,"deferrals":0,"priority":0,"due_at_ms":1799407745336,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('26', '1799407746262', '0', '{"job_id":"01a2f50e-3af1-7374-a28e-8758fe7f2812","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407680080,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('27', '1799407713703', '0', '{"job_id":"01a2f50e-3cbd-7516-91d9-c669fc3726b7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407680702,"deferrals":0,"priority":0,"due_at_ms":1799407713702,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('28', '1799407746722', '0', '{"job_id":"01a2f50e-3cd0-768d-aa3e-c37d8e46cd75","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407680721,"deferrals":0,"priority":0,"due_at_ms":1799407746721,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '1799407746738', '0', '{"job_id":"01a2f50e-3ce1-764e-b634-1271302790a9","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407680738,"deferrals":0,"priority":0,"due_at_ms":1799407746738,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('31', '1799407746859', '0', '{"job_id":"01a2f50e-3d32-7740-8ca3-8e9e1b4ecff1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407680819,"deferrals":0,"priority":0,"due_at_ms":1799407746819,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('32', '1799407746885', '0', '{"job_id":"01a2f50e-3d6a-72e8-aaed-f69ab791a01c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407680876,"deferrals":0,"priority":0,"due_at_ms":1799407746876,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('33', '1799407746971', '0', '{"job_id":"01a2f50e-3d7d-7057-968b-1e3e0e5f162a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407680894,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('36', '1799407687252', '0', '{"job_id":"01a2f50e-41bc-75de-b49a-7f8271d944bb","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407681981,"deferrals":0,"priority":0,"metadata":{"queuey.unique":"unique:b905cb07-6da4-5bf9-9a26-4c09f560129d"},"payload":{"case":{"name":"task locked","plan":"Locked"}},"started":true}', NULL, '');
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
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-374e-4000-8000-000000000001', '0', '1801999679310');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799407679111', '1802086079332');
INSERT INTO queuey_tags VALUES ('0162ae61-a7d2-5805-9c7e-ff335de80ad1', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-32c8-5805-9c7e-ff335de80ad1', '0', '1801999678152');
INSERT INTO queuey_tags VALUES ('01a2f50e-2e41-75ea-937a-3452f1acfa5a', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50e-2e41-75ea-937a-3452f1acfa5a', '1799407676994', '1801999676997');
INSERT INTO queuey_tags VALUES ('24a6b631-0d5d-51b1-ae97-9611e06b47ec', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-4231-51b1-ae97-9611e06b47ec', '0', '1801999682097');
INSERT INTO queuey_tags VALUES ('54ad7b9a-dcf5-5255-93f4-fba2cc189051', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-3668-5255-93f4-fba2cc189051', '0', '1801999679080');
INSERT INTO queuey_tags VALUES ('5ab8e03c-57dc-58b2-8647-d14216b66350', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-3e4c-58b2-8647-d14216b66350', '0', '1801999681100');
INSERT INTO queuey_tags VALUES ('697f0f56-51d3-5a12-893a-c78dd892bfdb', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-49c1-5a12-893a-c78dd892bfdb', '0', '1801999684033');
INSERT INTO queuey_tags VALUES ('9eb55b1b-91fd-548e-90f5-250b6b45d72d', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-2fc5-548e-90f5-250b6b45d72d', '0', '1801999677381');
INSERT INTO queuey_tags VALUES ('dadbdb9d-0501-5d32-b6fb-8cabc223cdbd', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-45f7-5d32-b6fb-8cabc223cdbd', '0', '1801999683063');
INSERT INTO queuey_tags VALUES ('e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-2ffb-54fa-91cf-e3239bcb9b91', '0', '1801999677435');
INSERT INTO queuey_tags VALUES ('ee3a74cf-6854-571e-9148-b18d7ec9db24', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-3a6e-571e-9148-b18d7ec9db24', '0', '1801999680110');
