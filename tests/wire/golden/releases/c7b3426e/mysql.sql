CREATE TABLE `queuey_cursors` (
  `id` varchar(36) NOT NULL,
  `run` bigint(20) NOT NULL,
  `saved` longtext NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_cursors VALUES ('01a2ff21-e2ed-74ae-b6bc-90815f0b986c', '2', '');
INSERT INTO queuey_cursors VALUES ('01a2ff21-e2f5-763c-b957-59c13f67f6e0', '2', '');
INSERT INTO queuey_cursors VALUES ('01a2ff21-e5b5-75f7-ba29-3a3c47ec8111', '1', '"page 2"');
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
INSERT INTO queuey_groups VALUES ('01a2ff21-e62e-7215-8a49-7aae5b83c759', 'office.task', '', 'running', '{"job_id":"5456562e-69d5-53c3-88db-702a164672b8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741414,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-e62e-7215-8a49-7aae5b83c759"},"payload":{"case":{"name":"follow-up of the open group","plan":"Behind"}},"exact_fields":true}', '', '', '8', '3', '0', '0', '1', '2', '0', '0', '0', '1799576741437', '1799663141438', '1799663141438', '9223372036854775807');
INSERT INTO queuey_groups VALUES ('01a2ff21-e64a-7646-a148-f958bcbe883c', 'office.task', '', 'failed', '{"job_id":"8e2c4d6d-f58f-5262-b4fd-58ae955400d1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741451,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-e64a-7646-a148-f958bcbe883c"},"payload":{"case":{"name":"follow-up of the repair","plan":"Held"}},"exact_fields":true}', '{"job_id":"0d03e70c-24ff-5f6e-a5c1-489f06d6570b","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741451,"deferrals":0,"priority":0,"metadata":{"queuey.group":"01a2ff21-e64a-7646-a148-f958bcbe883c"},"payload":{"case":{"name":"follow-up of the failure","plan":"Done"}},"exact_fields":true}', '', '14', '1', '0', '0', '0', '0', '1', '0', '0', '1799576741456', '1799663141457', '9223372036854775807', '1800181541661');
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
INSERT INTO queuey_jobs VALUES ('00000000-0000-4000-8000-000000000001', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799576743657', '-1', '-1', '1799576743657', '1807352743657', '=', '00000000-0000-4000-8000-000000000001', '', '1799576743657', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e2ed-74ae-b6bc-90815f0b986c', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576742630,"message":"as planned"}]', '', '2', '1', '0', '0', '1799576808631', '-1', '-1', '1799576742630', '1807352740591', '=', '', '', '1799576740591', '1799576742618', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e2f5-763c-b957-59c13f67f6e0', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576740746,"message":"as planned"}]', '', '2', '1', '0', '0', '1799576806747', '-1', '-1', '1799576740746', '1807352740598', '=', '', '', '1799576740598', '1799576740714', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e342-7279-99be-4360fd9a1049', '', 'office.refund', 'office.work', 'cancelled', '[{"attempt":1,"at_ms":1799576740899,"message":"the job was cancelled"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799576740981', '1800181540982', '=', '', '', '1799576740681', '1799576740714', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e57b-7177-ad79-d3183cf72767', '', 'office.refund', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576741322,"message":"as planned"}]', '', '1', '1', '0', '0', '1799576807323', '-1', '-1', '1799576741322', '1807352741244', '=', '', '', '1799576741244', '1799576741277', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e5a9-7156-b30c-8183b70b5885', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799576771360', '1', '2', '1799576741398', '1800181541399', '=', '', '', '1799576741290', '1799576741359', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e5b5-75f7-ba29-3a3c47ec8111', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576741410,"message":"as planned"}]', '', '1', '1', '0', '0', '1799576807411', '1', '2', '1799576741410', '1807352741316', '=', '', '', '1799576741316', '1799576741359', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e5d0-713e-bf19-99e9f4684317', '', 'office.import', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799576807399', '1', '2', '1799576741398', '1807352741329', '=', '', '', '1799576741329', '1799576741359', '', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e5df-7129-89f8-dee23bf9b30b', '', 'office.import', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799576772639', '1', '2', '1799576742638', '1807352741357', '=', '', '', '1799576741357', '1799576741409', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e5f6-74ae-9821-201db38a4884', '', 'office.import', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576741441,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '1', '2', '1799576741441', '1800181541442', '=', '', '', '1799576741367', '1799576741409', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e603-7070-b8cc-7e3443b12254', '', 'office.letter', 'office.backlog', 'waiting', '', '', '0', '0', '0', '0', '1799576741388', '-1', '-1', '1799576741388', '1807352741388', '=', '', '["urgent"]', '1799576741388', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e62e-7215-8a49-7aaff104efc6', '01a2ff21-e62e-7215-8a49-7aae5b83c759', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799576771490', '-1', '-1', '1799576741556', '9223372036854775807', '=', '', '', '1799576741429', '1799576741489', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e62e-7215-8a49-7ab09fbc62a1', '01a2ff21-e62e-7215-8a49-7aae5b83c759', 'office.task', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576741528,"message":"as planned"}]', '', '1', '1', '0', '0', '1799576807529', '-1', '-1', '1799576741528', '9223372036854775807', '=', '', '', '1799576741429', '1799576741489', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e64b-77dc-9a79-d4735fb1cc3b', '01a2ff21-e64a-7646-a148-f958bcbe883c', 'office.task', 'office.work', 'dead', '[{"attempt":1,"at_ms":1799576741528,"message":"as planned"}]', '', '1', '1', '0', '0', '0', '-1', '-1', '1799576741528', '9223372036854775807', '=', '', '', '1799576741454', '1799576741489', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e659-75a9-a7a3-c997fe8455f1', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576741466', '-1', '-1', '1799576741466', '1807352741466', '=', '', '', '1799576741466', '0', '6462115605337538560', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e660-7699-bb0a-011c004fbf73', '', 'office.export', 'office.work', 'running', '', '', '1', '1', '0', '0', '1799576771551', '-1', '-1', '1799576741550', '1807352741474', '=', '', '', '1799576741474', '1799576741550', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e669-74da-a7f2-5c0de52a9398', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576741482', '-1', '-1', '1799576741482', '1807352741482', '=', '', '', '1799576741482', '0', '6380560476912320512', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e66d-70eb-b15c-4ac071bcb29e', '', 'office.export', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799576741597', '-1', '-1', '1799576741597', '1807352741492', '=', '', '', '1799576741492', '1799576741556', '9162248710062161920', '"as planned"');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e6ca-7607-a9fb-52a25b007fbf', '', 'office.export', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576741579', '-1', '-1', '1799576741579', '1807352741579', '=', '', '', '1799576741579', '0', '9162248710062161920', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e6cd-7683-b2c2-51552bc24e64', '', 'office.letter', 'office.backlog', 'cancelled', '[{"attempt":0,"at_ms":1799576743651,"message":"a newer job has replaced it"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576743651', '1800181543652', '=', '', '', '1799576741604', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-e6ee-72ec-a6c7-5807bba4e6ac', '', 'office.import', 'office.work', 'retrying', '[{"attempt":1,"at_ms":1799576741722,"message":"as planned"}]', '', '1', '1', '0', '0', '1799576807723', '1', '2', '1799576741722', '1807352741648', '=', '', '', '1799576741648', '1799576741716', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-eef1-700f-8bbb-601f34a57afe', '', 'office.import', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576809666', '-1', '-1', '1799576743685', '1807352809666', '=', '', '', '1799576743685', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-f388-7147-ba7d-6e0d677ea140', '', 'office.refund', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799663144874', '-1', '-1', '1799576744873', '1807352744841', '=', '', '', '1799576744841', '1799576744855', '', '"it waits for the signal `approval`"');
INSERT INTO queuey_jobs VALUES ('01a2ff21-f3b3-71cf-b3a7-762201265845', '', 'office.refund', 'office.work', 'waiting', '', '', '1', '1', '0', '0', '1799576810926', '-1', '-1', '1799576744925', '1807352744884', '=', '', '', '1799576744884', '1799576744901', '', '"it waits for the signal `approval`"');
INSERT INTO queuey_jobs VALUES ('01a2ff21-f409-74a7-a134-0b4e095f7b17', '', 'office.refund', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576810970', '-1', '-1', '1799576744970', '1807352810970', '=', '', '', '1799576744970', '0', '', '');
INSERT INTO queuey_jobs VALUES ('01a2ff21-f808-7003-b6b7-9e052627ef3d', '', 'office.import', 'office.work', 'succeeded', '', '"frozen"', '1', '1', '0', '0', '1799576776034', '1', '2', '1799576746114', '1800181546115', '=', '', '', '1799576746004', '1799576746033', '', '');
INSERT INTO queuey_jobs VALUES ('4d7591f5-ec6c-5b15-b542-b6cc8195efaa', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576747028,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576747028', '1800181547029', '=', '4d7591f5-ec6c-5b15-b542-b6cc8195efaa', '', '1799576747018', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('740ed700-2f01-5ae2-ab94-36c8fb04c93d', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576743039,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576743039', '1800181543040', '=', '740ed700-2f01-5ae2-ab94-36c8fb04c93d', '', '1799576743018', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('87b2af68-faf4-58f6-ba88-c440bd9b2a23', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576745030,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576745030', '1800181545031', '=', '87b2af68-faf4-58f6-ba88-c440bd9b2a23', '', '1799576745022', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('89a4fe27-688c-533d-913a-50fad7e4acce', '', 'office.sweep', 'office.work', 'waiting', '', '', '0', '0', '0', '0', '1799576741034', '-1', '-1', '1799576741034', '1807352741029', '=', '89a4fe27-688c-533d-913a-50fad7e4acce', '', '1799576741029', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('8c1a60d9-d122-59ee-959b-a0e54d497dde', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576746077,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576746077', '1800181546078', '=', '8c1a60d9-d122-59ee-959b-a0e54d497dde', '', '1799576746039', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('9eb9a4e8-de76-54a0-a8b3-6147e963fd84', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576748026,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576748026', '1800181548027', '=', '9eb9a4e8-de76-54a0-a8b3-6147e963fd84', '', '1799576748014', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('b14b7152-f4e7-5ff6-b715-17fc53dcbd82', '01a2ff21-e62e-7215-8a49-7aae5b83c759', 'office.task', 'office.work', 'succeeded', '', '', '1', '1', '0', '0', '1799576771620', '-1', '-1', '1799576741629', '9223372036854775807', '=', 'b14b7152-f4e7-5ff6-b715-17fc53dcbd82', '', '1799576741523', '1799576741619', '', '');
INSERT INTO queuey_jobs VALUES ('df6e6200-d76d-5ff0-b971-12fdebe0dcdb', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576744032,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576744032', '1800181544033', '=', 'df6e6200-d76d-5ff0-b971-12fdebe0dcdb', '', '1799576744018', '0', '7574141514587275264', '');
INSERT INTO queuey_jobs VALUES ('e41ec1fb-6077-5152-9837-5da3fba5f7f4', '', 'office.sweep', 'office.work', 'discarded', '[{"attempt":1,"at_ms":1799576742055,"message":"an earlier run of its schedule still waits for a place"}]', '', '0', '0', '-1', '0', '0', '-1', '-1', '1799576742055', '1800181542056', '=', 'e41ec1fb-6077-5152-9837-5da3fba5f7f4', '', '1799576742028', '0', '7574141514587275264', '');
CREATE TABLE `queuey_leaders` (
  `name` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `relay` varchar(36) CHARACTER SET ascii COLLATE ascii_general_ci NOT NULL,
  `has_broker` bigint(20) NOT NULL,
  `hears_commits` bigint(20) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  `delayed_rows` longtext NOT NULL,
  PRIMARY KEY (`name`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_leaders VALUES ('338d35f4-e9cf-560e-8e10-1c5f798d8892', '01a2ff21-da3b-707e-91be-3ea1b1bc210a', '1', '0', '1799576752410', '{}');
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
  `paused_until` bigint(20) NOT NULL DEFAULT 0,
  `pause_reason` text DEFAULT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_limits_check` (`check_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_limits VALUES ('6380560476912320512', '', 'office', 'office.export', 'busy', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '01a2ff21-e660-7699-bb0a-011c004fbf73:1:1799576741553:1799576771554:0:0 ', '1799576756553', '0', NULL);
INSERT INTO queuey_limits VALUES ('6462115605337538560', '', 'office', 'office.export', 'paused', '1', '0', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799576801507', '0', NULL);
INSERT INTO queuey_limits VALUES ('7574141514587275264', '', 'office', 'office.sweep', '', '1', '0', '3027104568 0 0 0 0 0 0 0', '30000', '', '1799576801043', '0', NULL);
INSERT INTO queuey_limits VALUES ('9162248710062161920', '', 'office', 'office.export', 'refused', '1', '-1', '4021974113 0 0 0 0 0 0 0', '30000', '', '1799576756559', '1799663141571', '"as planned"');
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
INSERT INTO queuey_once VALUES ('asked:10acbc40-c9d9-5dd3-8311-c1a9321b6f84', '01a2ff21-eedf-71f2-8a32-001e2173fcd4', '00000000-0000-4000-8000-000000000001', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('asked:d9c651f2-37ad-5060-bf45-a6bfa18cd766', '0000ff21-eedb-82dd-b248-792e64feac91', '00000000-0000-4000-8000-000000000001', '1800267943646', '', 'office.letter', 'office.backlog
office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('claim:2939afec-7f3a-55bb-bfdc-4918f8e76298', '01a2ff21-e5b8-75fd-afd2-31a9fea86a50', '01a2ff21-e599-778c-81fb-9198ff4c3e25', '1799576771316', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:780063a6-f316-5d3d-b487-76907455fd95', '01a2ff21-e6e7-7778-86b3-b34cacf71ebb', '0d03e70c-24ff-5f6e-a5c1-489f06d6570b', '1800181541642', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:b58b328b-82c3-51f8-abd7-dcc5fd2ec861', '01a2ff21-e58e-74b3-8eaa-0623a926ef57', '01a2ff21-e584-7510-872d-40710c539094', '1800181541288', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:f1c48fc7-3df2-5988-99ec-1fcd8180b575', '01a2ff21-f366-76a7-b330-88a5f09994bf', '01a2ff21-f343-72d1-8b29-6f148864f0b1', '1800181544831', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('done:f33639c9-4e8f-5ba2-a498-052f6f92f919', '01a2ff21-f80e-7785-90ae-3fde47b26a6d', '01a2ff21-f800-755b-8146-7e06db2b932f', '1800181546115', '', 'office.task', 'office.work', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:0d8d75b3-d56c-5de2-adf4-d178006a2a8f', '0000ff21-e5c8-86c1-aa31-10d3eb7e504b', '01a2ff21-e58b-7329-8995-11a994bb0094', '1834136741322', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('effect:a01bd760-2cba-5863-9d82-12a6a8ac2ed7', '0000ff21-e5f1-814f-9b8e-a295115ca295', '01a2ff21-e5a2-7525-bd73-3c9f5c32fed1', '1834136741365', '', 'office.task', 'office.work', '', NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000ff21-f808-8003-b6b7-9e06a6b7a62a', '01a2ff21-f808-7003-b6b7-9e052627ef3d', '1799663146001', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:709df270-df30-5cd5-b573-f34b8e2275f0', '0000ff21-f808-8003-b6b7-9e06a6b7a62a', '01a2ff21-f808-7003-b6b7-9e052627ef3d', '1799663146001', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:7ad74673-c7fc-5de2-897d-b4d13883ccfc', '0000ff21-f801-8462-b470-9ba102af1b1d', '01a2ff21-f800-755b-8146-7e06db2b932f', '1799663145993', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('knock:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000ff21-f801-8462-b470-9ba102af1b1d', '01a2ff21-f800-755b-8146-7e06db2b932f', '1799663145993', '', '', '', NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('leader:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff21-ef27-8223-969b-d29ab72907d1', '01a2ff21-ef07-73dc-abeb-fbcd6de51b29', '1799576809720', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('members:8fea4949-3b95-59de-a5cb-86dcad0c2dbd', '01a2ff21-e68f-75bb-b1a5-244da107ba11', '01a2ff21-e62e-7215-8a49-7aaff104efc6', '1834136741520', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('newest:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '01a2ff21-eefd-7325-b5b6-61a297370a71', '01a2ff21-eef1-700f-8bbb-601f34a57afe', '1800268009679', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('outdated:3d794265-5a03-5e8a-984d-bb25f55ad634', '01a2ff21-eeff-77be-abff-5075bd3c8999', '01a2ff21-eef1-700f-8bbb-601f34a57afe', '1800268009681', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:broker', '00000000-0000-0000-0000-000000000000', '00000000-0000-0000-0000-000000000000', '4953176738313', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('relay:e129f27c51035c5c49973e06b4af5192916faabe6fe9583e', '01a2ff21-de59-7427-8590-6f4b2caf569a', '00000000-0000-0000-0000-000000000000', '1799576769418', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:115f1a2c-05a9-52de-94fc-423bddddee9a', '01a2ff21-eee2-7544-af54-98ec4846521f', '00000000-0000-4000-8000-000000000001', '1800267941597', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('replaced:3d794265-5a03-5e8a-984d-bb25f55ad634', '01a2ff21-ef02-72ba-8aaa-faa0d8ca8d11', '01a2ff21-eef1-700f-8bbb-601f34a57afe', '1800268009683', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('run:37cf656d-c6a8-50fd-9adb-7fbc13410d3d', '01a2ff21-e4ae-73d4-9c11-7b33224e419a', '89a4fe27-688c-533d-913a-50fad7e4acce', '1799663141039', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('standin:796de269-e757-5366-809e-a4763ddbd59c', '01a2ff21-f134-708a-adce-04b6485c7bff', '01a2ff21-f134-708a-adce-04b584cf9bd0', '1799576810245', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:17c72ba5-a351-5bde-98db-e8745785e107', '01a2ff21-f34b-76a2-8385-e6d0f0f89e09', '01a2ff21-f343-72d1-8b29-6f148864f0b1', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '0000ff21-f35b-8306-99ca-703b01d14a68', '01a2ff21-f35b-7306-99ca-703ad19547ee', '1799663210797', '', 'office.task', 'office.work', 'task until its end', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:6bf2d293-e9e0-5270-b20a-571b0bf181e7', '0000ff21-f808-8003-b6b7-9e06a6b7a62a', '01a2ff21-f808-7003-b6b7-9e052627ef3d', '1799663145994', '', 'office.import', 'office.work', 'import locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:791f6a1a-e3d2-5d4f-a8f9-4a7bfa33ef56', '01a2ff21-f802-7147-9a4a-a0c8a62c72aa', '01a2ff21-f800-755b-8146-7e06db2b932f', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:b905cb07-6da4-5bf9-9a26-4c09f560129d', '0000ff21-f801-8462-b470-9ba102af1b1d', '01a2ff21-f800-755b-8146-7e06db2b932f', '1799663145986', '', 'office.task', 'office.work', 'task locked', NULL, NULL, 'until_ended');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '0000ff21-f343-82d1-8b29-6f15b6f9b1e7', '01a2ff21-f343-72d1-8b29-6f148864f0b1', '1799663144774', '', 'office.task', 'office.work', 'task for a day', NULL, NULL, 'for_period');
INSERT INTO queuey_once VALUES ('unique:dc62769c-8d38-5b39-bcbb-3baa125f1a45', '01a2ff21-f80d-775e-ba64-8e26d0eecfdd', '01a2ff21-f808-7003-b6b7-9e052627ef3d', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unique:fb8e6c1d-4d5c-5e3a-9517-c9470c2d8788', '01a2ff21-f35e-7659-a630-bb45186d95bc', '01a2ff21-f35b-7306-99ca-703ad19547ee', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a', '0000ff21-eef5-8210-90cc-a386783cbfbc', '01a2ff21-eef1-700f-8bbb-601f34a57afe', '1799663209673', '', 'office.import', 'office.work', 'price', '1799576809673', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa', '0000ff21-f378-8468-aeb9-2eb5846e8e78', '01a2ff21-f377-733d-925b-6ce9ed65e9d1', '1799749544830', '', 'office.task', 'office.work', 'task debounced', '1799576810830', '1799663144830', 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:30325982-d10f-50db-9219-8a840f1ab7bc', '0000ff21-eee5-8609-98b1-e8193a8ad417', '00000000-0000-4000-8000-000000000001', '1799663143655', '', 'office.letter', 'office.backlog
office.work', 'draft', '1799576743654', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:633fa1a5-54db-51ed-a104-a1eb2e66d5e4', '01a2ff21-f37f-7552-95fb-d79e37baed15', '01a2ff21-f377-733d-925b-6ce9ed65e9d1', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:9c249173-b9c6-5bae-8146-6ea9d4ecaedd', '0001ff21-f36e-8551-b75e-6eaad0e1e005', '01a2ff21-f368-754b-8bb2-43ee6a852d3c', '1799663210818', '', 'office.task', 'office.work', 'task until its start', '1799576810818', NULL, 'until_started');
INSERT INTO queuey_once VALUES ('unstarted:c11577fd-eeaa-514c-b85d-b37de27f8615', '01a2ff21-eee7-7721-819f-b7c479b5dc3b', '01a2ff21-e6cd-7683-b2c2-51552bc24e64', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO queuey_once VALUES ('unstarted:dc72bd3a-c016-5f71-b14f-0faf0e91eae7', '01a2ff21-eefa-76f2-b8f6-61fcd8ad1039', '01a2ff21-e6ee-72ec-a6c7-5807bba4e6ac', '0', '', NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  `scope` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=52 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('7', '7574141514587277311', '0', '{"job_id":"89a4fe27-688c-533d-913a-50fad7e4acce","job_type":"tracked:limited:office.sweep","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741002,"deferrals":0,"priority":0,"due_at_ms":1799576741000,"payload":null,"exact_fields":true,"run_lock":"office.sweep","tracked":true,"concurrency":{"set":"office","group":"office.sweep","key":"","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('23', '6462115605337540607', '0', '{"job_id":"01a2ff21-e659-75a9-a7a3-c997fe8455f1","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741466,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export held","plan":"Held"},"customer":"paused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"paused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('25', '6380560476912322559', '0', '{"job_id":"01a2ff21-e669-74da-a7f2-5c0de52a9398","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741482,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind","plan":"Behind"},"customer":"busy"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"busy","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('29', '9162248710062163967', '0', '{"job_id":"01a2ff21-e6ca-7607-a9fb-52a25b007fbf","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741579,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export behind the pause","plan":"Held"},"customer":"refused"},"exact_fields":true,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('30', '9162248710062163966', '0', '{"job_id":"01a2ff21-e66d-70eb-b15c-4ac071bcb29e","job_type":"tracked:limited:office.export","queue":"office.work","attempt":1,"enqueued_at_ms":1799576741486,"deferrals":1,"priority":10,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"export refused","plan":"Refused"},"customer":"refused"},"exact_fields":true,"deferral":{"attempt":1,"reason":"as planned"},"own_priority":0,"tracked":true,"concurrency":{"set":"office","group":"office.export","key":"refused","limit":1,"admitted":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('34', '1799576809685', '0', '{"job_id":"01a2ff21-eef1-700f-8bbb-601f34a57afe","job_type":"tracked:office.import","queue":"office.work","attempt":1,"enqueued_at_ms":1799576743666,"deferrals":0,"priority":0,"due_at_ms":1799576809666,"metadata":{"queuey.replace-retries":"","queuey.scope":"","queuey.unique":"unstarted:263ba6b5-d746-57c9-b4c6-1deba0ac901a","queuey.until-started":""},"payload":{"case":{"name":"import newest","plan":"Waiting"}},"exact_fields":true,"tracked":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('37', '1799576810246', '0', '{"job_id":"01a2ff21-f134-708a-adce-04b584cf9bd0","job_type":"office.task","queue":"office.work","attempt":2,"enqueued_at_ms":1799576744224,"deferrals":0,"priority":0,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:8d1bead1-990b-54df-91fc-a828c18e59f6","queuey.until-started":"unstarted:796de269-e757-5366-809e-a4763ddbd59c"},"payload":{"case":{"name":"task shared","plan":"Shared"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('38', '1799576777755', '0', '{"job_id":"01a2ff21-f331-72f8-9a83-cf4a9ff17aa8","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744755,"deferrals":0,"priority":0,"due_at_ms":1799576777755,"payload":{"case":{"name":"task due","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('39', '1799576810762', '0', '{"job_id":"01a2ff21-f339-725a-bf84-97807e08f9f3","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744762,"deferrals":0,"priority":0,"due_at_ms":1799576810762,"payload":{"case":{"name":"task delayed","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('40', '1799576810768', '0', '{"job_id":"01a2ff21-f33e-771c-b400-56c480c18912","job_type":"Visit","queue":"exchange:","attempt":1,"enqueued_at_ms":1799576744767,"deferrals":0,"priority":0,"due_at_ms":1799576810767,"payload":{"case":{"name":"visit event","plan":"Waiting"}},"event":{"exchange":"doors","key":"opened","mandatory":true}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('42', '1799576810800', '0', '{"job_id":"01a2ff21-f35b-7306-99ca-703ad19547ee","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744796,"deferrals":0,"priority":0,"due_at_ms":1799576810796,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('43', '1799576810821', '0', '{"job_id":"01a2ff21-f368-754b-8bb2-43ee6a852d3c","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744809,"deferrals":0,"priority":0,"due_at_ms":1799576810809,"metadata":{"queuey.scope":"","queuey.unique":"unstarted:9c249173-b9c6-5bae-8146-6ea9d4ecaedd","queuey.unique-delay":"66001","queuey.until-started":"unstarted:2304c7d9-1c77-56a4-b798-73796576f3ee"},"payload":{"case":{"name":"task until its start","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('44', '1799576810833', '0', '{"job_id":"01a2ff21-f377-733d-925b-6ce9ed65e9d1","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744824,"deferrals":0,"priority":0,"metadata":{"queuey.debounced":"","queuey.scope":"","queuey.unique":"unstarted:2781f89d-8ac4-55a7-97e4-8fe6f2d9f2aa","queuey.until-started":"unstarted:05f3a65b-417b-59e8-b3a2-78743bd46df9"},"payload":{"case":{"name":"task debounced","plan":"Waiting"}},"exact_fields":true}', NULL, '');
INSERT INTO queuey_outbox VALUES ('46', '253370764800000', '0', '{"job_id":"01a2ff21-f388-7147-ba7d-6e0d677ea140","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744841,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund asleep","plan":"Asleep"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799663144873}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('48', '253370764800000', '0', '{"job_id":"01a2ff21-f3b3-71cf-b3a7-762201265845","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744884,"deferrals":0,"priority":0,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund until its deadline","plan":"TimingOut"}},"exact_fields":true,"deferral":{"attempt":1,"reason":"it waits for a signal"},"tracked":true,"signals":true,"started":true,"wait":{"name":"approval","until_ms":1799576810923}}', NULL, '');
INSERT INTO queuey_outbox VALUES ('49', '1799576810970', '0', '{"job_id":"01a2ff21-f409-74a7-a134-0b4e095f7b17","job_type":"tracked:signals:office.refund","queue":"office.work","attempt":1,"enqueued_at_ms":1799576744970,"deferrals":0,"priority":0,"due_at_ms":1799576810970,"metadata":{"queuey.scope":""},"payload":{"case":{"name":"refund signalled","plan":"Signalled"}},"exact_fields":true,"tracked":true,"signals":true}', NULL, '');
CREATE TABLE `queuey_schema` (
  `version` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
INSERT INTO queuey_schema VALUES ('1');
INSERT INTO queuey_schema VALUES ('2');
INSERT INTO queuey_schema VALUES ('3');
INSERT INTO queuey_schema VALUES ('4');
INSERT INTO queuey_schema VALUES ('5');
INSERT INTO queuey_schema VALUES ('6');
CREATE TABLE `queuey_signals` (
  `id` varchar(36) NOT NULL,
  `job_id` varchar(36) NOT NULL,
  `owners` text NOT NULL,
  `name` text NOT NULL,
  `outcome` varchar(16) NOT NULL,
  `sent_value` longtext NOT NULL,
  `sent_at` bigint(20) NOT NULL,
  `deadline` bigint(20) NOT NULL,
  `outbox_row` bigint(20) NOT NULL,
  `check_at` bigint(20) NOT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_signals_job` (`job_id`),
  KEY `queuey_signals_check` (`check_at`)
) ENGINE=InnoDB DEFAULT CHARSET=ascii COLLATE=ascii_general_ci;
INSERT INTO queuey_signals VALUES ('0db12aaf-4d1e-5bd6-9e75-cf3209ae6db6', '01a2ff21-f388-7147-ba7d-6e0d677ea140', '05324cf5-cfb7-5a56-ab03-436a34229a99', '"approval"', 'open', '', '0', '1799663144873', '46', '1799663144873');
INSERT INTO queuey_signals VALUES ('27e38610-79db-5d38-8d54-6747c137baa5', '01a2ff21-e57b-7177-ad79-d3183cf72767', 'aa19896e-60f6-5d4c-a48e-85ddcc75f7eb', '"approval"', 'unreadable', '"frozen"', '1799576741249', '0', '0', '1800181541249');
INSERT INTO queuey_signals VALUES ('3323cbc8-070c-5527-9f27-a0f0c0481c34', '01a2ff21-e342-7279-99be-4360fd9a1049', 'e6175241-c006-578a-844e-1b299c06a401', '"approval"', 'ended', '', '0', '1799663140742', '6', '1799663140742');
INSERT INTO queuey_signals VALUES ('54c7c87b-b1a5-59b5-a045-0c8b81c49fd8', '00000000-0000-4000-8000-000000000002', 'd5bef65f-2e16-5df0-9171-f7e7ea3296ee', '"approval"', 'signal', '"frozen"', '1799576744979', '0', '0', '1800181544979');
INSERT INTO queuey_signals VALUES ('9130ffe8-8a52-5edf-a6f2-be3a0db2d432', '01a2ff21-f409-74a7-a134-0b4e095f7b17', '36d70500-59db-525a-8488-522919cb497c', '"approval"', 'signal', '"frozen"', '1799576744972', '0', '0', '1800181544972');
INSERT INTO queuey_signals VALUES ('b3f731b2-f399-5fc2-958c-e9a489adb835', '01a2ff21-e2ed-74ae-b6bc-90815f0b986c', '49f7531d-f595-5d8d-a49e-2481ecfc97eb', '"approval"', 'deadline', '', '0', '1799576741652', '0', '1800181542597');
INSERT INTO queuey_signals VALUES ('b46e97b4-f2f4-586e-bea0-0a736b8a56a8', '01a2ff21-f3b3-71cf-b3a7-762201265845', '0b9a2b65-9734-50e9-b672-b205c6665a43', '"approval"', 'open', '', '0', '1799576810923', '48', '1799576810923');
INSERT INTO queuey_signals VALUES ('f33abb66-5829-52c2-9bbb-7eea7d7a10c7', '01a2ff21-e2f5-763c-b957-59c13f67f6e0', '30fcfad6-e531-5187-a5bd-eb5580995040', '"approval"', 'signal', '"frozen"', '1799576740669', '1799663140654', '3', '1799663140654');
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
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-eee9-4000-8000-000000000001', '0', '1802168743657');
INSERT INTO queuey_tags VALUES ('00000000-0000-4000-8000-000000000001', 'd5ffd187-e495-5ce8-afa4-15c591257982', '00000000-0000-0000-0000-000000000001', '1799576743639', '1802255143659');
INSERT INTO queuey_tags VALUES ('01a2ff21-e603-7070-b8cc-7e3443b12254', '1ab0c6b0-ad54-5772-a1db-f4839edaf026', '01a2ff21-e603-7070-b8cc-7e3443b12254', '1799576741380', '1802168741388');
INSERT INTO queuey_tags VALUES ('4d7591f5-ec6c-5b15-b542-b6cc8195efaa', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-fc0a-5b15-b542-b6cc8195efaa', '0', '1802168747018');
INSERT INTO queuey_tags VALUES ('740ed700-2f01-5ae2-ab94-36c8fb04c93d', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-ec6a-5ae2-ab94-36c8fb04c93d', '0', '1802168743018');
INSERT INTO queuey_tags VALUES ('87b2af68-faf4-58f6-ba88-c440bd9b2a23', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-f43e-58f6-ba88-c440bd9b2a23', '0', '1802168745022');
INSERT INTO queuey_tags VALUES ('89a4fe27-688c-533d-913a-50fad7e4acce', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-e4a5-533d-913a-50fad7e4acce', '0', '1802168741029');
INSERT INTO queuey_tags VALUES ('8c1a60d9-d122-59ee-959b-a0e54d497dde', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-f837-59ee-959b-a0e54d497dde', '0', '1802168746039');
INSERT INTO queuey_tags VALUES ('9eb9a4e8-de76-54a0-a8b3-6147e963fd84', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-ffee-54a0-a8b3-6147e963fd84', '0', '1802168748014');
INSERT INTO queuey_tags VALUES ('b14b7152-f4e7-5ff6-b715-17fc53dcbd82', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-e693-5ff6-b715-17fc53dcbd82', '0', '1802168741523');
INSERT INTO queuey_tags VALUES ('df6e6200-d76d-5ff0-b971-12fdebe0dcdb', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-f052-5ff0-b971-12fdebe0dcdb', '0', '1802168744018');
INSERT INTO queuey_tags VALUES ('e41ec1fb-6077-5152-9837-5da3fba5f7f4', '71756575-6579-8000-8000-00006a6f6273', '01a2ff21-e88c-5152-9837-5da3fba5f7f4', '0', '1802168742028');
