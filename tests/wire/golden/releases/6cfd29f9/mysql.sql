CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50e-06a5-7560-b9ef-a65f6c7f772b', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2f50e-07a2-71b1-b919-b082381e1580', 'office.task', '', 'running', '{"job_id":"796a8140-fe3e-5a75-a626-bb0f28713e5a","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667106,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-07a2-71b1-b919-b082381e1580"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '0', '3', '0', '0', '1', '2', '0', '0', '0', '1799407667144', '1799494067145', '1799494067145', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50e-07ee-70ac-88a6-7c0b13a261e4', 'office.task', '', 'failed', '{"job_id":"33a5e5cc-6853-5a6f-9ef7-f6ff58d365cf","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667178,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-07ee-70ac-88a6-7c0b13a261e4"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"953cd897-f8ce-5066-93d9-72f9f15643a1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667178,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50e-07ee-70ac-88a6-7c0b13a261e4"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '6', '1', '0', '0', '0', '0', '1', '0', '0', '1799407667260', '1799494067261', '9223372036854775807', '1800012467935');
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
  PRIMARY KEY (`id`),
  KEY `queuey_jobs_expiry` (`expires_at`),
  KEY `queuey_jobs_group` (`group_id`,`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_jobs VALUES ('01a2f50e-068f-76be-884e-8fb7d0b282d4', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407697810', '1', '2', '1799407667960', '1800012467961');
INSERT INTO queuey_jobs VALUES ('01a2f50e-06a5-7560-b9ef-a65f6c7f772b', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407668136,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407734137', '1', '2', '1799407668136', '1807183666871');
INSERT INTO queuey_jobs VALUES ('01a2f50e-06f5-765d-90d8-a1e663a0472c', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407733961', '1', '2', '1799407667960', '1807183666946');
INSERT INTO queuey_jobs VALUES ('01a2f50e-070e-77e4-9db9-5f3795735b62', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407698741', '1', '2', '1799407668740', '1807183667003');
INSERT INTO queuey_jobs VALUES ('01a2f50e-0749-7462-973e-543b01baa5e9', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407667879,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407697777', '1', '2', '1799407667879', '1800012467880');
INSERT INTO queuey_jobs VALUES ('01a2f50e-077a-77a6-a156-5ea88407a509', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407667076', '-1', '-1', '1799407667076', '1807183667076');
INSERT INTO queuey_jobs VALUES ('01a2f50e-07a2-71b1-b919-b083b4ea0a04', '01a2f50e-07a2-71b1-b919-b082381e1580', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407697810', '-1', '-1', '1799407668035', '9223372036854775807');
INSERT INTO queuey_jobs VALUES ('01a2f50e-07a2-71b1-b919-b084622892f5', '01a2f50e-07a2-71b1-b919-b082381e1580', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407667879,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407733880', '-1', '-1', '1799407667879', '9223372036854775807');
INSERT INTO queuey_jobs VALUES ('01a2f50e-07ee-70ac-88a6-7c0c79b64b51', '01a2f50e-07ee-70ac-88a6-7c0b13a261e4', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407667879,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407697777', '-1', '-1', '1799407667879', '9223372036854775807');
INSERT INTO queuey_jobs VALUES ('8e210cd7-3337-58c5-8839-1162fd06228b', '01a2f50e-07a2-71b1-b919-b082381e1580', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407698805', '-1', '-1', '1799407668854', '9223372036854775807');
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
INSERT INTO queuey_once VALUES ('claim:3cdcf34f-b7cf-5b94-bc07-b8cab8e73899', '01a2f50e-09f0-76d0-bef5-49771297cd8c', '01a2f50e-067d-77ed-a16a-233da0bef9a1', '1799407697742', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:a316970c-0753-5a5c-97f3-165c11a1aada', '01a2f50e-163f-7551-95e7-2ce2afb5c47d', '01a2f50e-125f-75da-93b6-f98f8c7f541d', '1799407700857', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:137dcecf-b2f6-5ac9-8919-e1b18b6d8746', '01a2f50e-0a57-73d1-9413-783197506f25', '01a2f50e-0874-7407-82d8-1f3288262c23', '1800012467806', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:815bfbea-45cd-539a-bef2-f8ce738873af', '01a2f50e-09fe-7639-b2ab-1b7939037d4a', '01a2f50e-065e-724f-bdde-362c21e5f9c4', '1800012467830', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:a316970c-0753-5a5c-97f3-165c11a1aada', '01a2f50e-164a-702f-a396-f6c68c57da5e', '01a2f50e-125f-75da-93b6-f98f8c7f541d', '1800012470904', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:af5139a9-b021-5d81-8921-42d4940ba88b', '01a2f50e-0e51-76a6-8674-238e17519b3d', '953cd897-f8ce-5066-93d9-72f9f15643a1', '1800012468830', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:a326f59f-2e80-5ba6-a462-adcd42e692d7', '01a2f50e-0a28-7417-b1df-15cdc57023a0', '01a2f50e-0665-7003-8312-e1b0ab3a3f63', '1800012467754', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192639848e08b645fdb', '01a2f50d-fdd8-7394-a243-c0060706fa52', '00000000-0000-0000-0000-000000000000', '1799407694611', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50e-0882-73f8-9a74-d15bfbe4a799', '01a2f50e-0874-7407-82d8-1f3288262c23', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50e-089f-75a2-96d1-7c734b2053be', '01a2f50e-089d-7300-a653-0ed0985a20e8', '1799494133368', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50e-1273-71d0-9091-75d43b9aeb40', '01a2f50e-125f-75da-93b6-f98f8c7f541d', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '01a2f50e-1263-738e-90c5-4127e5225245', '01a2f50e-125f-75da-93b6-f98f8c7f541d', '1799494069869', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50e-087f-7222-841b-1e1ac34a521b', '01a2f50e-0874-7407-82d8-1f3288262c23', '1799494067329', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50e-08c4-748e-800a-5d7dcbe67b80', '01a2f50e-089d-7300-a653-0ed0985a20e8', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '01a2f50e-0907-7318-9e33-76e779a333b6', '01a2f50e-0905-7629-8390-d08e7a9863ba', '1799580467473', '', 'office.task', 'office.work', 'task debounced', '1799407733473', '1799494067473', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50e-08f1-714e-b5f5-c5e85430e16f', '01a2f50e-08e0-7035-92f5-bd483562d3d9', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50e-091b-772b-8068-e0eb09b8fd0b', '01a2f50e-0905-7629-8390-d08e7a9863ba', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '01a2f50e-08e7-7713-80af-face1c94de28', '01a2f50e-08e0-7035-92f5-bd483562d3d9', '1799494133434', '', 'office.task', 'office.work', 'task until its start', NULL, NULL, 'until_started');
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=24 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('14', '1799407700294', '0', '{"job_id":"01a2f50e-0857-719a-afec-e8de69e8c3aa","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667288,"deferrals":0,"priority":0,"due_at_ms":1799407700288,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('15', '1799407733298', '0', '{"job_id":"01a2f50e-0860-7094-a631-1600a09e3981","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667298,"deferrals":0,"priority":0,"due_at_ms":1799407733298,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('16', '1799407733308', '0', '{"job_id":"01a2f50e-0868-7400-a415-38d141eb89ce","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407667306,"deferrals":0,"priority":0,"due_at_ms":1799407733306,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('18', '1799407733413', '0', '{"job_id":"01a2f50e-089d-7300-a653-0ed0985a20e8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667358,"deferrals":0,"priority":0,"due_at_ms":1799407733358,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('19', '1799407733449', '0', '{"job_id":"01a2f50e-08e0-7035-92f5-bd483562d3d9","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667425,"deferrals":0,"priority":0,"due_at_ms":1799407733425,"metadata":{"queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":""},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('20', '1799407733502', '0', '{"job_id":"01a2f50e-0905-7629-8390-d08e7a9863ba","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407667462,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":""},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
CREATE TABLE `queuey_schema` (
  `version` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
INSERT INTO queuey_schema VALUES ('1');
INSERT INTO queuey_schema VALUES ('2');
INSERT INTO queuey_schema VALUES ('3');
