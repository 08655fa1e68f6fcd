apiVersion: v2
name: warren
description: Warren, a clustered message broker for RabbitMQ's AMQP 0-9-1, AMQP 1.0, MQTT, STOMP and stream clients
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/warrenmq/warren
sources: [https://github.com/warrenmq/warren]
keywords: [amqp, rabbitmq, broker, queue]
