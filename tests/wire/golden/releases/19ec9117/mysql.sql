CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50e-1999-7334-bb87-217ebfc12ee5', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2f50e-1a11-7049-914d-d75a9eef4702', 'office.task', '', 'running', '{"job_id":"789f26cb-f776-54a3-8ca1-1fd2303f5186","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407671825,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-1a11-7049-914d-d75a9eef4702"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799407671837', '1799494071838', '1799494071838', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50e-1a2d-75b2-9704-9e7c2438bcad', 'office.task', '', 'failed', '{"job_id":"49103f58-d603-5498-95e6-bc866c34f603","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407671848,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-1a2d-75b2-9704-9e7c2438bcad"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"6ea8418c-8119-5c30-8714-9aea1c594bea","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407671848,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-1a2d-75b2-9704-9e7c2438bcad"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799407671869', '1799494071870', '9223372036854775807', '1800012473510');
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
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407674653', '-1', '-1', '1799407674653', '1807183674653', '=', '00000000-0000-4000-8000-000000000001', '', '1799407674653', '0', '', '');
INSERT INTO queuey_jobs VALUES ('0162ae61-a7d2-5805-9c7e-ff335de80ad1', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407678157,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407678157', '1800012478158', '=', '0162ae61-a7d2-5805-9c7e-ff335de80ad1', '', '1799407678069', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-197f-7794-8542-8569c163547c', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407702629', '1', '2', '1799407672843', '1800012472844', '=', '', '', '1799407671688', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1999-7334-bb87-217ebfc12ee5', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407673140,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407739141', '1', '2', '1799407673140', '1807183671708', '=', '', '', '1799407671708', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-19b9-736c-8560-348345340825', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407738844', '1', '2', '1799407672843', '1807183671738', '=', '', '', '1799407671738', '1799407672628', '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50e-19c7-732b-aaf2-1621f8648752', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407703777', '1', '2', '1799407673776', '1807183671754', '=', '', '', '1799407671754', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-19e3-75fc-b366-47d0d399684c', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407672843,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799407672843', '1800012472844', '=', '', '', '1799407671783', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a00-75af-8d21-82cc9f051cd7', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407671809', '-1', '-1', '1799407671809', '1807183671809', '=', '', '["urgent"]', '1799407671809', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a11-7049-914d-d75b154cd67d', '01a2f50e-1a11-7049-914d-d75a9eef4702', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407702629', '-1', '-1', '1799407673269', '9223372036854775807', '=', '', '', '1799407671829', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a11-7049-914d-d75c67cb1a34', '01a2f50e-1a11-7049-914d-d75a9eef4702', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407672843,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407738844', '-1', '-1', '1799407672843', '9223372036854775807', '=', '', '', '1799407671829', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a2d-75b2-9704-9e7dc22d01ae', '01a2f50e-1a2d-75b2-9704-9e7c2438bcad', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407672843,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799407672843', '9223372036854775807', '=', '', '', '1799407671861', '1799407672628', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a6d-7729-a68d-b022fc41d959', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407671920', '-1', '-1', '1799407671920', '1807183671920', '=', '', '', '1799407671920', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a7a-7358-8801-523fe77b2ceb', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407703141', '-1', '-1', '1799407673140', '1807183671932', '=', '', '', '1799407671932', '1799407673140', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1a8c-75d9-bb53-cec127fc9615', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407671964', '-1', '-1', '1799407671964', '1807183671964', '=', '', '', '1799407671964', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1aac-719d-a5e2-4b5ff3506411', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407674645,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407674645', '1800012474646', '=', '', '', '1799407672025', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-1af5-77af-ab70-54a5bbb207cc', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407673140,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407739141', '1', '2', '1799407673140', '1807183672146', '=', '', '', '1799407672146', '1799407672832', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2528-72a6-99a5-45021f2db381', '', 'office.import', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407740666', '-1', '-1', '1799407674700', '1807183740666', '=', '', '', '1799407674700', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50e-2f22-7793-bac8-e5c379def8e4', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407707366', '1', '2', '1799407677548', '1800012477549', '=', '', '', '1799407677282', '1799407677365', '', '');
INSERT INTO queuey_jobs VALUES ('34aeceba-c0ae-5b41-819e-ee8f8db14c00', '01a2f50e-1a11-7049-914d-d75a9eef4702', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407703319', '-1', '-1', '1799407673608', '9223372036854775807', '=', '34aeceba-c0ae-5b41-819e-ee8f8db14c00', '', '1799407672911', '1799407673318', '', '');
INSERT INTO queuey_jobs VALUES ('46c0e92e-f4b1-5e42-a063-8bb255600436', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407673735,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407673735', '1800012473736', '=', '46c0e92e-f4b1-5e42-a063-8bb255600436', '', '1799407673345', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('4e601759-8f63-57ce-97a4-edc74872f67e', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407675149,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407675149', '1800012475150', '=', '4e601759-8f63-57ce-97a4-edc74872f67e', '', '1799407675065', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('54ad7b9a-dcf5-5255-93f4-fba2cc189051', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407679159,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407679159', '1800012479160', '=', '54ad7b9a-dcf5-5255-93f4-fba2cc189051', '', '1799407679057', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('75d9f66f-9172-56e7-a81c-22c3044e709c', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407672085', '-1', '-1', '1799407672085', '1807183672077', '=', '75d9f66f-9172-56e7-a81c-22c3044e709c', '', '1799407672077', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('9fbb2d4f-b497-55fa-a0c4-80ba966a4020', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407674119,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407674119', '1800012474120', '=', '9fbb2d4f-b497-55fa-a0c4-80ba966a4020', '', '1799407674027', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407677282,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407677282', '1800012477283', '=', 'e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '', '1799407677143', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('f964a539-e9ea-5ad9-ab03-f5c643824194', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407676167,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407676167', '1800012476168', '=', 'f964a539-e9ea-5ad9-ab03-f5c643824194', '', '1799407676076', '0', '7574141514587275264', '');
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
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2f50e-1a7a-7358-8801-523fe77b2ceb:1:1799407673193:1799407703194:0:0 ', '1799407688193');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799407732711');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799407732126');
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
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50e-2504-748c-be5a-b21518abfbf6', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50e-24f4-8728-8216-5dd01a9f4588', '00000000-0000-4000-8000-000000000001', '1800098874619', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:1c217c8a-5798-5783-8736-d857d57dd4c5', '01a2f50e-2fa5-7526-8e72-d180570f1418', '01a2f50e-2ed7-7244-abba-a8f71666c646', '1799407707373', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:8d600a61-57f0-5f3b-b050-4553b83cae9e', '01a2f50e-2fa5-7526-8e72-d1812247008c', '01a2f50e-2f22-7793-bac8-e5c379def8e4', '1799407708314', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:ba8fc076-0d6d-5181-bf9f-399db4c67067', '01a2f50e-1cf5-7464-a04f-6f5b0b5f112a', '01a2f50e-1969-72f0-b6b0-c3aac9d915ad', '1799407702646', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:1c217c8a-5798-5783-8736-d857d57dd4c5', '01a2f50e-2fa5-7526-8e72-d180570f1418', '01a2f50e-2ed7-7244-abba-a8f71666c646', '1800012477505', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:4daadf2e-da64-532e-a440-8c32771b5d95', '01a2f50e-1cf5-7464-a04f-6f590b7040b4', '01a2f50e-194a-7197-8029-3ce109a3d0de', '1800012472664', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:5f9c14e2-2aee-5bb8-bfa7-d731f590c3ca', '01a2f50e-1fad-76f2-a4b7-43df43eca1fb', '6ea8418c-8119-5c30-8714-9aea1c594bea', '1800012473357', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:6bb6624f-a3c7-565d-9a21-e89a3e262a21', '01a2f50e-2aa9-77c3-9d18-ee9170b45cd2', '01a2f50e-2a59-70b2-bcd0-52827bb13d2e', '1800012476096', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:4a952225-6e13-55a3-9d58-535707e6c7a5', '0000f50e-1d73-8208-ba87-712083e58c5f', '01a2f50e-1961-7695-aa4d-bd7a10db7bcd', '1800012472709', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-25f6-811b-9d3a-dcb0bf03d180', '01a2f50e-2562-7456-9e65-42b793824598', '1799407740871', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:100adc4a-5dcf-5b46-b968-c757b8b09c5f', '01a2f50e-1ddf-72fc-b393-8fd7081b84a6', '01a2f50e-1a11-7049-914d-d75b154cd67d', '1801999672842', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50e-2531-776a-b065-bb65f951c082', '01a2f50e-2528-72a6-99a5-45021f2db381', '1800098940685', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:3352c007-aab6-54f8-9c80-851e73e13f84', '01a2f50e-253d-7067-8f1e-a7a27c88b00a', '01a2f50e-2528-72a6-99a5-45021f2db381', '1800098940690', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192c52c516227565080', '01a2f50e-107d-73bd-a48f-387be1e5a7c4', '00000000-0000-0000-0000-000000000000', '1799407699377', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:3352c007-aab6-54f8-9c80-851e73e13f84', '01a2f50e-2541-756e-8dda-c250ba51a097', '01a2f50e-2528-72a6-99a5-45021f2db381', '1800098940692', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:7a64af5f-3c43-5de0-b641-72cffaa10493', '01a2f50e-2511-75d7-bc7d-9f5a4324897c', '00000000-0000-4000-8000-000000000001', '1800098871994', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50e-1b29-721f-a7d2-21fb41cd9d77', '75d9f66f-9172-56e7-a81c-22c3044e709c', '1799494072107', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50e-286d-77e4-bf4a-c201456629fe', '01a2f50e-286d-77e4-bf4a-c200a4a5b518', '1799407741505', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-2a67-7128-bebc-2ddcfeca7c85', '01a2f50e-2a59-70b2-bcd0-52827bb13d2e', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50e-2a71-83c6-9554-3a85f943281d', '01a2f50e-2a71-73c6-9554-3a8291ec895f', '1799494142021', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50e-2f22-8793-bac8-e5c62e4d5407', '01a2f50e-2f22-7793-bac8-e5c379def8e4', '1799494077222', '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50e-2f00-728e-987c-e86648b8f0ae', '01a2f50e-2ed7-7244-abba-a8f71666c646', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50e-2ed7-8244-abba-a8fa86d63a7f', '01a2f50e-2ed7-7244-abba-a8f71666c646', '1799494077162', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50e-2a59-80b2-bcd0-528508973110', '01a2f50e-2a59-70b2-bcd0-52827bb13d2e', '1799494076001', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50e-2f3d-77de-86f9-719314972586', '01a2f50e-2f22-7793-bac8-e5c379def8e4', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-2a7e-70da-90d5-a9d4b3ddcd0c', '01a2f50e-2a71-73c6-9554-3a8291ec895f', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50e-2529-82c6-9fb1-681d81f57ff2', '01a2f50e-2528-72a6-99a5-45021f2db381', '1799494140666', '', 'office.import', 'office.work', 'price', '1799407740666', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50e-2a89-8233-8e24-3e86d240e9bf', '01a2f50e-2a89-7233-8e24-3e8290881eb9', '1799580476042', '', 'office.task', 'office.work', 'task debounced', '1799407742042', '1799494076042', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50e-2519-806f-bff4-fc3bb27459cc', '00000000-0000-4000-8000-000000000001', '1799494074650', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799407674649', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-2a85-7675-a8ab-a51cb17e3adf', '01a2f50e-2a81-7642-964b-d16879b13930', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-2a8c-7381-a824-4712858b2b37', '01a2f50e-2a89-7233-8e24-3e8290881eb9', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50e-2a82-803b-9869-33c14f58276f', '01a2f50e-2a81-7642-964b-d16879b13930', '1799494142037', '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50e-2519-706f-bff4-fc3dc72817dc', '01a2f50e-1aac-719d-a5e2-4b5ff3506411', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50e-252a-720d-ad55-1ab00a2871d7', '01a2f50e-1af5-77af-ab70-54a5bbb207cc', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50e-27f8-71d8-9cdc-757640771091', '01a2f50e-2562-7456-9e65-42b793824598', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=36 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('14', '6462115605337540607', '0', '{"job_id":"01a2f50e-1a6d-7729-a68d-b022fc41d959","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407671918,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('16', '6380560476912322559', '0', '{"job_id":"01a2f50e-1a8c-75d9-bb53-cec127fc9615","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407671949,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('18', '7574141514587277311', '0', '{"job_id":"75d9f66f-9172-56e7-a81c-22c3044e709c","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407672003,"deferrals":0,"priority":0,"due_at_ms":1799407672000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '1799407740694', '0', '{"job_id":"01a2f50e-2528-72a6-99a5-45021f2db381","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407674665,"deferrals":0,"priority":0,"due_at_ms":1799407740665,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('26', '1799407741510', '0', '{"job_id":"01a2f50e-286d-77e4-bf4a-c200a4a5b518","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407675375,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('27', '1799407708980', '0', '{"job_id":"01a2f50e-2a4b-750a-8bfa-3851724aa476","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407675980,"deferrals":0,"priority":0,"due_at_ms":1799407708980,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('28', '1799407741985', '0', '{"job_id":"01a2f50e-2a4f-74ae-af89-d40cab27cef7","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407675984,"deferrals":0,"priority":0,"due_at_ms":1799407741984,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '1799407741993', '0', '{"job_id":"01a2f50e-2a57-73c5-8aa1-7de837c101c8","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407675992,"deferrals":0,"priority":0,"due_at_ms":1799407741992,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('31', '1799407742032', '0', '{"job_id":"01a2f50e-2a71-73c6-9554-3a8291ec895f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407676018,"deferrals":0,"priority":0,"due_at_ms":1799407742018,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('32', '1799407742041', '0', '{"job_id":"01a2f50e-2a81-7642-964b-d16879b13930","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407676034,"deferrals":0,"priority":0,"due_at_ms":1799407742034,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('33', '1799407742050', '0', '{"job_id":"01a2f50e-2a89-7233-8e24-3e8290881eb9","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407676042,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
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
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-251d-4000-8000-000000000001', '0', '1801999674653');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799407674610', '1802086074662');
INSERT INTO queuey_tags VALUES ('0162ae61-a7d2-5805-9c7e-ff335de80ad1', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-3275-5805-9c7e-ff335de80ad1', '0', '1801999678069');
INSERT INTO queuey_tags VALUES ('01a2f50e-1a00-75af-8d21-82cc9f051cd7', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50e-1a00-75af-8d21-82cc9f051cd7', '1799407671809', '1801999671809');
INSERT INTO queuey_tags VALUES ('34aeceba-c0ae-5b41-819e-ee8f8db14c00', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-1e4f-5b41-819e-ee8f8db14c00', '0', '1801999672911');
INSERT INTO queuey_tags VALUES ('46c0e92e-f4b1-5e42-a063-8bb255600436', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-2001-5e42-a063-8bb255600436', '0', '1801999673345');
INSERT INTO queuey_tags VALUES ('4e601759-8f63-57ce-97a4-edc74872f67e', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-26b9-57ce-97a4-edc74872f67e', '0', '1801999675065');
INSERT INTO queuey_tags VALUES ('54ad7b9a-dcf5-5255-93f4-fba2cc189051', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-3651-5255-93f4-fba2cc189051', '0', '1801999679057');
INSERT INTO queuey_tags VALUES ('75d9f66f-9172-56e7-a81c-22c3044e709c', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-1b0d-56e7-a81c-22c3044e709c', '0', '1801999672077');
INSERT INTO queuey_tags VALUES ('9fbb2d4f-b497-55fa-a0c4-80ba966a4020', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-22ab-55fa-a0c4-80ba966a4020', '0', '1801999674027');
INSERT INTO queuey_tags VALUES ('e8ec8698-5e97-54fa-91cf-e3239bcb9b91', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-2ed7-54fa-91cf-e3239bcb9b91', '0', '1801999677143');
INSERT INTO queuey_tags VALUES ('f964a539-e9ea-5ad9-ab03-f5c643824194', '71756575-6579-8000-8000-00006a6f6273', '01a2f50e-2aac-5ad9-ab03-f5c643824194', '0', '1801999676076');
