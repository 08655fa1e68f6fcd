package socket

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/internal/wait"
)

// LastFramesTimeout limits the time for a client to read the last frames of a connection that the server ends.
const LastFramesTimeout = 5 * time.Second

// ClientCloseTimeout is the longest time for which the socket stays open after the response to an AMQP client's close, as in RabbitMQ.
const ClientCloseTimeout = 30 * time.Second

// Linger discards the client's input until written is closed; see Writer.Close. After ctx is done, the wait is limited to LastFramesTimeout.
func Linger(ctx context.Context, nc *listener.Conn, written <-chan struct{}) {
	defer context.AfterFunc(ctx, func() {
		if !wait.Within(LastFramesTimeout, written) {
			nc.Close()
		}
	})()
	nc.DiscardUntil(written)
}
