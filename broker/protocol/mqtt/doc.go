// Package mqtt serves MQTT 3.1, 3.1.1 and 5.0 clients.
package mqtt
