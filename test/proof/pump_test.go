package main

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestLoadGeneratorDetectsAnyFlippedBitInAMessageBody(t *testing.T) {
	const number = 70_001
	for _, size := range []int{8, 9, 64, 1021} {
		body := make([]byte, size)
		stamp(body, number)
		take := func() error { return (&pump{size: size, expected: number}).take(amqp.Delivery{Body: body}) }
		if err := take(); err != nil {
			t.Errorf("%d bytes as they were published: %v", size, err)
		}
		for bit := range 8 * size {
			body[bit/8] ^= 1 << (bit % 8)
			if take() == nil {
				t.Fatalf("%d bytes were taken with bit %d flipped", size, bit)
			}
			body[bit/8] ^= 1 << (bit % 8)
		}
	}
}
