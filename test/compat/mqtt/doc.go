// Package mqtt compares Warren's MQTT front end with RabbitMQ's, and with
// Mosquitto for the features that RabbitMQ lacks.
//
// Each scenario exchanges raw packets and writes a transcript. The references'
// transcripts are recorded in testdata by `make mqtt-record`. The tests replay
// the scenarios on Warren and expect the same transcripts, except for the
// differences that differences_test.go lists with their reasons. The notation
// of the scenarios is described in script_test.go.
package mqtt
