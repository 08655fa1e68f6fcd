package amqp10

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/docs"
)

func TestProtonExample(t *testing.T) {
	node := startBroker(t)[0]
	ctx, cancel := context.WithTimeout(t.Context(), transcript.Timeout)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile("../../docs/protocols/amqp10.md")
	check(err)
	blocks := docs.Blocks(string(page))
	i := slices.IndexFunc(blocks, func(b docs.Block) bool { return b.Language == "python" })
	if i < 0 {
		t.Fatal("the page has no Python example")
	}

	conn, err := amqp091.Dial("amqp://guest:guest@" + node.AMQP)
	check(err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(err)
	_, err = ch.QueueDeclare("orders", true, false, false, false, nil)
	check(err)
	if out := run(ctx, t, python, "-c", strings.Replace(blocks[i].Text, "localhost:5672", node.AMQP, 1)); out != "b'hello'\n" {
		t.Errorf("the example printed %q", out)
	}
}
