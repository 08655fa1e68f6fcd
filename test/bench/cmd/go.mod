module github.com/warrenmq/warren/test/bench/cmd

go 1.26.0

require (
	github.com/nats-io/nats.go v1.56.0
	github.com/warrenmq/warren v0.0.0
)

require (
	github.com/Azure/go-amqp v1.7.0 // indirect
	github.com/klauspost/compress v1.21.0 // indirect
	github.com/nats-io/nkeys v0.4.16 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	github.com/rabbitmq/amqp091-go v1.16.0 // indirect
	golang.org/x/crypto v0.57.0 // indirect
	golang.org/x/sys v0.48.0 // indirect
)

replace github.com/warrenmq/warren => ../../..
