// Package mqtt compares Warren's MQTT front end with a reference broker. The reference is RabbitMQ, or Mosquitto if RabbitMQ lacks the
// feature.
//
// Each scenario exchanges raw packets and writes a transcript. `make mqtt-record` saves the reference transcripts in testdata. The tests
// replay the scenarios on Warren and expect the same transcripts. differences_test.go lists and explains the exceptions, and script_test.go
// describes the scenario notation.
package mqtt
