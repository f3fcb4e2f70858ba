CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2f50d-5859-77be-9bad-a3f50df30968', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2f50d-58c1-7153-b5c0-1e3292bdf0c3', 'office.task', '', 'running', '{"job_id":"737431b4-0bb6-5e37-af7e-a083720719d1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622338,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-58c1-7153-b5c0-1e3292bdf0c3"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}}}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799407622341', '1799494022342', '1799494022342', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2f50d-58d6-7136-9464-4ca718146445', 'office.task', '', 'failed', '{"job_id":"2c050e7e-a039-5c50-be48-fbdad36bc324","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622350,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-58d6-7136-9464-4ca718146445"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}}}', '{"job_id":"077b5085-bd60-5a9b-9e0a-e8525cfdb7bc","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622350,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2f50d-58d6-7136-9464-4ca718146445"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}}}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799407622377', '1799494022378', '9223372036854775807', '1800012422702');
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
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407623773', '-1', '-1', '1799407623773', '1807183623773', '=', '00000000-0000-4000-8000-000000000001', '', '1799407623773', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-584a-76f8-9a8c-516dafefb5fd', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407652297', '1', '2', '1799407622326', '1800012422327', '=', '', '', '1799407622225', '1799407622296', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5859-77be-9bad-a3f50df30968', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407622418,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407688419', '1', '2', '1799407622418', '1807183622242', '=', '', '', '1799407622242', '1799407622365', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-587c-7741-a29d-3a3a1b672c99', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799407688419', '1', '2', '1799407622418', '1807183622270', '=', '', '', '1799407622270', '1799407622365', '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58a5-7310-80af-37f86490ba3b', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407653308', '1', '2', '1799407623307', '1807183622309', '=', '', '', '1799407622309', '1799407622365', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58ad-7199-8d3f-f497d2f46b8d', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407622418,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799407622418', '1800012422419', '=', '', '', '1799407622320', '1799407622365', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58b7-7623-89d3-7fa7992a20a2', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799407622331', '-1', '-1', '1799407622331', '1807183622331', '=', '', '["urgent"]', '1799407622331', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58c1-7153-b5c0-1e33d51596c1', '01a2f50d-58c1-7153-b5c0-1e3292bdf0c3', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407652462', '-1', '-1', '1799407622650', '9223372036854775807', '=', '', '', '1799407622340', '1799407622461', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58c1-7153-b5c0-1e34624b2e1c', '01a2f50d-58c1-7153-b5c0-1e3292bdf0c3', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407622524,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407688525', '-1', '-1', '1799407622524', '9223372036854775807', '=', '', '', '1799407622340', '1799407622461', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58d6-7136-9464-4ca8a5ad3af8', '01a2f50d-58d6-7136-9464-4ca718146445', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799407622524,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799407622524', '9223372036854775807', '=', '', '', '1799407622376', '1799407622461', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-58fa-77c1-bc84-e5c2acb1d38f', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407622397', '-1', '-1', '1799407622397', '1807183622397', '=', '', '', '1799407622397', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5900-7798-a874-3f1a2a1748de', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799407652542', '-1', '-1', '1799407622541', '1807183622401', '=', '', '', '1799407622401', '1799407622541', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5905-7394-b80b-fbab0292d604', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407622405', '-1', '-1', '1799407622405', '1807183622405', '=', '', '', '1799407622405', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-590c-71df-b8c2-07489248c88c', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799407623750,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407623750', '1800012423751', '=', '', '', '1799407622423', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-591d-72f7-bbf1-e3ba6b3bbf51', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799407622650,"message":"as planned"}]', '', '1', '1', '0', '0', '1799407688651', '1', '2', '1799407622650', '1807183622447', '=', '', '', '1799407622447', '1799407622580', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-5e69-722a-8c25-0ab0e42fba3b', '', 'office.import', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407689786', '-1', '-1', '1799407623833', '1807183689786', '=', '', '', '1799407623833', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2f50d-6728-71fb-a2e0-d3787f0be1ab', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799407656142', '1', '2', '1799407626191', '1800012426192', '=', '', '', '1799407626054', '1799407626141', '', '');
INSERT INTO queuey_jobs VALUES ('19820a50-5246-56bc-bb45-dbea954231b0', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407626125,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407626125', '1800012426126', '=', '19820a50-5246-56bc-bb45-dbea954231b0', '', '1799407626082', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('321049f1-7236-5594-95d0-28f4e92d9b71', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407625094,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407625094', '1800012425095', '=', '321049f1-7236-5594-95d0-28f4e92d9b71', '', '1799407625037', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('832f548c-668b-5957-bc78-9bc6234dd87c', '01a2f50d-58c1-7153-b5c0-1e3292bdf0c3', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799407652606', '-1', '-1', '1799407622650', '9223372036854775807', '=', '832f548c-668b-5957-bc78-9bc6234dd87c', '', '1799407622496', '1799407622605', '', '');
INSERT INTO queuey_jobs VALUES ('8c1749f6-cfee-5e84-b123-69f296c39959', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407627036,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407627036', '1800012427037', '=', '8c1749f6-cfee-5e84-b123-69f296c39959', '', '1799407627025', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('8e689402-eed0-5e05-bc0e-e7b35a78658f', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407628040,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407628040', '1800012428041', '=', '8e689402-eed0-5e05-bc0e-e7b35a78658f', '', '1799407628019', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799407624060,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799407624060', '1800012424061', '=', 'daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '', '1799407624041', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799407623033', '-1', '-1', '1799407623033', '1807183623025', '=', 'fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '', '1799407623025', '0', '7574141514587275264', '');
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
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2f50d-5900-7798-a874-3f1a2a1748de:1:1799407622545:1799407652546:0:0 ', '1799407637545');
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799407682478');
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799407683045');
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
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2f50d-5e21-76a7-874f-344ea145f324', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000f50d-5e18-83af-831f-deeb3eeabed0', '00000000-0000-4000-8000-000000000001', '1800098823708', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:84f4eb11-e84b-5844-a185-87930322e1a9', '01a2f50d-5893-7526-b266-804a59ca95f5', '01a2f50d-5840-7015-94ed-97d8ee637111', '1799407652303', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:1d698c8f-3525-570a-b121-e4116a901a1d', '01a2f50d-5a0a-7060-a6e2-ba0a62e3076c', '077b5085-bd60-5a9b-9e0a-e8525cfdb7bc', '1800012422695', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:79732169-ea71-51da-ae4f-6f86a23d8f66', '01a2f50d-6755-776d-b138-c9fdf0a95f91', '01a2f50d-670d-72c5-b887-256d9b5c97a8', '1800012426180', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:eeb33532-3f0c-5729-ad15-d1adedb3a163', '01a2f50d-5856-751a-9dea-394fd753ff72', '01a2f50d-5838-736f-87de-ec3b88fe8407', '1800012422304', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:f057fbbd-3076-5b72-ae73-0e866869920b', '01a2f50d-6301-774d-ab61-9fe8f2b89af6', '01a2f50d-62e5-71b7-bc8f-6a239bb033e3', '1800012424982', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:47b497c9-1a1d-5211-8eac-057736b13111', '0000f50d-5875-872f-9748-5c83ea4bfd0b', '01a2f50d-583e-72b5-a98b-2a6cb5434080', '1800012422290', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-6728-81fb-a2e0-d37bf529a312', '01a2f50d-6728-71fb-a2e0-d3787f0be1ab', '1799494026031', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-670e-82ac-88a4-eb846ed1b71d', '01a2f50d-670d-72c5-b887-256d9b5c97a8', '1799494026009', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-5ec1-865d-bc3f-659d0c0b282f', '01a2f50d-5e9a-7747-9e77-0336a6910366', '1799407689874', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:512be6c8-d6e8-59a1-ae8c-9d174bc13b95', '01a2f50d-594f-72aa-94f6-7820e8ad87eb', '01a2f50d-58c1-7153-b5c0-1e33d51596c1', '1801999622486', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2f50d-5e8d-73cd-8209-55ec9dfd70fc', '01a2f50d-5e69-722a-8c25-0ab0e42fba3b', '1800098889824', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:21f4ede2-7b23-518c-86fe-fb14866c4041', '01a2f50d-5e8f-75ef-a66a-8ac29e1a8212', '01a2f50d-5e69-722a-8c25-0ab0e42fba3b', '1800098889824', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192b3658b9a5bfc51e4', '01a2f50d-4f1b-71e0-9101-59ec193ac6da', '00000000-0000-0000-0000-000000000000', '1799407649872', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:03315649-8639-5e14-9796-ff169cc96028', '01a2f50d-5e45-7148-a590-8bb6d8f35c39', '00000000-0000-4000-8000-000000000001', '1800098822427', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:21f4ede2-7b23-518c-86fe-fb14866c4041', '01a2f50d-5e8f-75ef-a66a-8ac36fadfaed', '01a2f50d-5e69-722a-8c25-0ab0e42fba3b', '1800098889833', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2f50d-5b7f-71b9-8cf6-db2da855cd72', 'fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '1799494023041', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2f50d-60d3-734b-ba6e-7af9e4cc8583', '01a2f50d-60d3-734b-ba6e-7af862da6f0c', '1799407690404', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2f50d-62e6-720f-ab88-dbda1321b61b', '01a2f50d-62e5-71b7-bc8f-6a239bb033e3', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000f50d-62f1-853c-af67-f32eee02d0b2', '01a2f50d-62f1-753c-af67-f32babaa8457', '1799494090957', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000f50d-6728-81fb-a2e0-d37bf529a312', '01a2f50d-6728-71fb-a2e0-d3787f0be1ab', '1799494026028', '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2f50d-670e-72ac-88a4-eb86fb2a6259', '01a2f50d-670d-72c5-b887-256d9b5c97a8', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000f50d-670e-82ac-88a4-eb846ed1b71d', '01a2f50d-670d-72c5-b887-256d9b5c97a8', '1799494025999', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000f50d-62e5-81b7-bc8f-6a26cfbf82ad', '01a2f50d-62e5-71b7-bc8f-6a239bb033e3', '1799494024934', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2f50d-6732-7059-a796-08df9cacae3d', '01a2f50d-6728-71fb-a2e0-d3787f0be1ab', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2f50d-62ff-7743-aabc-31e40e0054dc', '01a2f50d-62f1-753c-af67-f32babaa8457', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000f50d-5e71-8059-9a45-c0b0feadb05c', '01a2f50d-5e69-722a-8c25-0ab0e42fba3b', '1799494089795', '', 'office.import', 'office.work', 'price', '1799407689795', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000f50d-6312-82e2-bbde-debff2194dd3', '01a2f50d-6312-72e2-bbde-debbf57b758f', '1799580424979', '', 'office.task', 'office.work', 'task debounced', '1799407690979', '1799494024979', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000f50d-5e4f-84b0-a5e0-56144c95225d', '00000000-0000-4000-8000-000000000001', '1799494023760', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799407623759', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:344a5cb5-48cd-52ce-a632-98410d6857d7', '01a2f50d-630a-753e-9807-6fbfaaed6f88', '01a2f50d-6303-7701-b300-7cd9cecb8862', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2f50d-6313-73b1-ac8a-6f6c9f33d30b', '01a2f50d-6312-72e2-bbde-debbf57b758f', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-f91e580057ce', '0001f50d-6303-8701-b300-7cdd6cf6079f', '01a2f50d-6303-7701-b300-7cd9cecb8862', '1799494090964', '', 'office.task', 'office.work', 'task until its start', '1799407690964', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2f50d-5e4f-74b0-a5e0-561622be4829', '01a2f50d-590c-71df-b8c2-07489248c88c', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2f50d-5e76-74b1-8479-266e5a2edf25', '01a2f50d-591d-72f7-bbf1-e3ba6b3bbf51', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:fe45abf0-a281-5ae4-9c1d-cff952252378', '01a2f50d-60b9-72b8-be86-1e32d2d20e3d', '01a2f50d-5e9a-7747-9e77-0336a6910366', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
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
INSERT INTO queuey_outbox VALUES ('14', '6462115605337540607', '0', '{"job_id":"01a2f50d-58fa-77c1-bc84-e5c2acb1d38f","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622395,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('16', '6380560476912322559', '0', '{"job_id":"01a2f50d-5905-7394-b80b-fbab0292d604","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622406,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('21', '7574141514587277311', '0', '{"job_id":"fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799407623005,"deferrals":0,"priority":0,"due_at_ms":1799407623000,"payload":null,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '1799407689834', '0', '{"job_id":"01a2f50d-5e69-722a-8c25-0ab0e42fba3b","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799407623786,"deferrals":0,"priority":0,"due_at_ms":1799407689786,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('26', '1799407690405', '0', '{"job_id":"01a2f50d-60d3-734b-ba6e-7af862da6f0c","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799407624377,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-24d8b2ca1723","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('27', '1799407657919', '0', '{"job_id":"01a2f50d-62d6-7393-a1b7-ee007282fec4","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624919,"deferrals":0,"priority":0,"due_at_ms":1799407657919,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('28', '1799407690920', '0', '{"job_id":"01a2f50d-62d7-736e-8f20-ca2bfc232095","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624920,"deferrals":0,"priority":0,"due_at_ms":1799407690920,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '1799407690922', '0', '{"job_id":"01a2f50d-62d9-7539-94d6-b2e055c16c69","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799407624922,"deferrals":0,"priority":0,"due_at_ms":1799407690922,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('31', '1799407690963', '0', '{"job_id":"01a2f50d-62f1-753c-af67-f32babaa8457","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624946,"deferrals":0,"priority":0,"due_at_ms":1799407690946,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('32', '1799407690978', '0', '{"job_id":"01a2f50d-6303-7701-b300-7cd9cecb8862","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624964,"deferrals":0,"priority":0,"due_at_ms":1799407690964,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-f91e580057ce","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('33', '1799407690980', '0', '{"job_id":"01a2f50d-6312-72e2-bbde-debbf57b758f","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407624979,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}}}', NULL, '');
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
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5e5d-4000-8000-000000000001', '0', '1801999623773');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799407623698', '1802086023778');
INSERT INTO queuey_tags VALUES ('01a2f50d-58b7-7623-89d3-7fa7992a20a2', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2f50d-58b7-7623-89d3-7fa7992a20a2', '1799407622328', '1801999622331');
INSERT INTO queuey_tags VALUES ('19820a50-5246-56bc-bb45-dbea954231b0', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-6762-56bc-bb45-dbea954231b0', '0', '1801999626082');
INSERT INTO queuey_tags VALUES ('321049f1-7236-5594-95d0-28f4e92d9b71', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-634d-5594-95d0-28f4e92d9b71', '0', '1801999625037');
INSERT INTO queuey_tags VALUES ('832f548c-668b-5957-bc78-9bc6234dd87c', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5960-5957-bc78-9bc6234dd87c', '0', '1801999622496');
INSERT INTO queuey_tags VALUES ('8c1749f6-cfee-5e84-b123-69f296c39959', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-6b11-5e84-b123-69f296c39959', '0', '1801999627025');
INSERT INTO queuey_tags VALUES ('8e689402-eed0-5e05-bc0e-e7b35a78658f', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-6ef3-5e05-bc0e-e7b35a78658f', '0', '1801999628019');
INSERT INTO queuey_tags VALUES ('daf4e6f1-45ce-5fc1-ab34-617d18b3cfc2', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5f69-5fc1-ab34-617d18b3cfc2', '0', '1801999624041');
INSERT INTO queuey_tags VALUES ('fdc5c2bb-f2e8-5fe5-935c-d46b051b8c82', '71756575-6579-8000-8000-00006a6f6273', '01a2f50d-5b71-5fe5-935c-d46b051b8c82', '0', '1801999623025');
