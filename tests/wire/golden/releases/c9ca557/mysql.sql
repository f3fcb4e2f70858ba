CREATE TABLE `queuey_once` (
  `name` varchar(64) NOT NULL,
  `token` varchar(36) NOT NULL,
  `job_id` varchar(36) NOT NULL,
  `expires_at` bigint(20) NOT NULL,
  PRIMARY KEY (`name`),
  KEY `queuey_once_expiry` (`expires_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_once VALUES ('claim:24268ee4-3da7-5444-82d0-8ee4a39e2db5', '01a2f50d-5f23-719a-aec8-fd5a86d190fe', '01a2f50d-5edf-71f9-9244-17698a5b6151', '1799407653977');
INSERT INTO queuey_once VALUES ('claim:d4d310ce-6368-5d32-bb7a-4b71a18bcbb3', '01a2f50d-5a8d-7698-8be5-dcbce41968eb', '01a2f50d-5a4b-72eb-8471-ce8e5e352cad', '1799407652802');
INSERT INTO queuey_once VALUES ('done:24268ee4-3da7-5444-82d0-8ee4a39e2db5', '01a2f50d-5f23-719a-aec8-fd5bbaa21199', '01a2f50d-5edf-71f9-9244-17698a5b6151', '1800012423994');
INSERT INTO queuey_once VALUES ('done:3c8be031-6552-567b-baf5-8ad8995f5b02', '01a2f50d-5aea-75d4-977b-b063b7ceeee1', '01a2f50d-5a6a-7239-bec1-6b02f36e178e', '1800012422897');
INSERT INTO queuey_once VALUES ('done:44fb0066-1caa-59c8-a0f3-b109e18328cc', '01a2f50d-5a7e-7047-b0d7-c8de32753ea5', '01a2f50d-5a40-7701-805e-2d495e1921de', '1800012422832');
INSERT INTO queuey_once VALUES ('effect:05c91bfb-e8af-54b5-b8dc-3582c647a487', '01a2f50d-5ab4-7584-9926-612df1f9a565', '01a2f50d-5a49-7428-9f57-88da28caa973', '1800012422843');
INSERT INTO queuey_once VALUES ('unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b', '01a2f50d-5a72-7772-aa25-016724323efe', '01a2f50d-5a72-7772-aa25-0166b813b431', '1799494088771');
INSERT INTO queuey_once VALUES ('unique:d76003a3-a34d-5304-b18d-ebdbed817499', '01a2f50d-5a6a-7239-bec1-6b0352982d00', '01a2f50d-5a6a-7239-bec1-6b02f36e178e', '1799494022764');
CREATE TABLE `queuey_outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `due_at` bigint(20) DEFAULT NULL,
  `tries` bigint(20) NOT NULL DEFAULT 0,
  `envelope` longtext NOT NULL,
  `error` longtext DEFAULT NULL,
  PRIMARY KEY (`id`),
  KEY `queuey_outbox_due` (`due_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=10 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO queuey_outbox VALUES ('5', '1799407655755', '0', '{"job_id":"01a2f50d-5a62-70e8-8d62-a7cd41132428","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622755,"deferrals":0,"priority":0,"due_at_ms":1799407655755,"payload":{"case":{"name":"task due","plan":"Waiting"}}}', NULL);
INSERT INTO queuey_outbox VALUES ('6', '1799407688756', '0', '{"job_id":"01a2f50d-5a63-7435-bf3c-e72aabb9be83","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622756,"deferrals":0,"priority":0,"due_at_ms":1799407688756,"payload":{"case":{"name":"task delayed","plan":"Waiting"}}}', NULL);
INSERT INTO queuey_outbox VALUES ('8', '1799407688774', '0', '{"job_id":"01a2f50d-5a72-7772-aa25-0166b813b431","job_type":"office.task","queue":"office.work","attempt":1,"enqueued_at_ms":1799407622771,"deferrals":0,"priority":0,"due_at_ms":1799407688771,"metadata":{"queuey.unique":"unique:39cc4c5b-9141-52fc-ac3f-30efe60aa90b"},"payload":{"case":{"name":"task until its end","plan":"Waiting"}}}', NULL);
CREATE TABLE `queuey_schema` (
  `version` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=latin1 COLLATE=latin1_swedish_ci;
INSERT INTO queuey_schema VALUES ('1');
