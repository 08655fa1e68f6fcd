// Package amqp10 tests Warren with real AMQP 1.0 clients: Azure/go-amqp, rabbitmq-amqp-go-client, Qpid Proton and rhea.
//
// Consecutive connections of a scenario use different nodes of a three-node cluster. TestScenarios compares each
// scenario's transcript with the one recorded from RabbitMQ. TestJMSFeaturesThatRabbitMQLacks covers the features that RabbitMQ lacks.
//
// The package is a separate module, so that the fast suites do not compile these clients.
// Run it with make test-full SUITES=amqp10.
package amqp10
