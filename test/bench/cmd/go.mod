module github.com/warrenmq/warren/test/bench/cmd

go 1.27.0

require (
	github.com/nats-io/nats.go v1.56.0
	github.com/warrenmq/warren v0.0.0
)

require (
	github.com/Azure/go-amqp v1.8.0 // indirect
	github.com/google/btree v1.1.3 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/nats-io/nkeys v0.4.16 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	github.com/rabbitmq/amqp091-go v1.17.0 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace github.com/warrenmq/warren => ../../..
