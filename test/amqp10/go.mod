module github.com/warrenmq/warren/test/amqp10

go 1.27.0

require (
	github.com/Azure/go-amqp v1.8.0
	github.com/rabbitmq/amqp091-go v1.17.0
	github.com/rabbitmq/rabbitmq-amqp-go-client v0.4.0
	github.com/warrenmq/warren v0.0.0
)

require (
	github.com/google/uuid v1.6.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)

replace github.com/warrenmq/warren => ../..
