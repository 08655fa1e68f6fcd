package queue

import "testing"

// The number of allocations per batch is independent of the message count.
func TestAllocationsOfABatch(t *testing.T) {
	const messages = 1000
	m := Message{Exchange: "amq.direct", RoutingKey: "orders", Body: make([]byte, 100), TTL: NoTTL}
	var builder Builder
	var batch []byte
	build := func(seq uint64) {
		for range messages {
			builder.Add(one, &m)
		}
		batch = builder.Seal(Session{1, 1}, seq)
	}
	check := func(what string, limit float64, f func()) {
		t.Helper()
		if n := testing.AllocsPerRun(20, f); n > limit {
			t.Errorf("%s: %v allocations for %d messages, want at most %v", what, n, messages, limit)
		}
	}
	check("build", 2, func() { build(1) })

	var reader MessageReader
	check("read", 0, func() {
		for i := range uint32(messages) {
			if got, err := reader.Read(batch, i); err != nil || got.RoutingKey != m.RoutingKey {
				t.Fatalf("message %d: routing key %q, error %v", i, got.RoutingKey, err)
			}
		}
	})

	state, index, seq := backlog(t, 0, 0), uint64(0), uint64(0)
	apply := func(batch []byte) Result {
		commands, err := Decode(batch)
		if err != nil {
			t.Fatal(err)
		}
		index++
		answers, _ := state.Apply(Entry{Index: index, Commands: commands})
		return answers[0]
	}
	check("apply a publish", 8, func() {
		seq++
		writeHead(batch, Session{1, 1}, seq)
		if a := apply(batch); a.Status != Applied {
			t.Fatalf("batch %d: status %v", seq, a.Status)
		}
	})
	first := uint64(1)
	check("encode and apply a settlement", 12, func() {
		settle := Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: first, Last: first + messages - 1}}, Bytes: 100 * messages}
		first += messages
		if a := apply(EncodeCommands(settle)); a.Count != messages {
			t.Fatalf("%d messages were settled, want %d", a.Count, messages)
		}
	})
}

func TestMessageReaderHandlesChangingExchangeAndRoutingKey(t *testing.T) {
	names := [][2]string{{"x", "a"}, {"x", "a"}, {"x", "b"}, {"", "b"}, {"y", ""}, {"x", "a"}}
	var builder Builder
	for _, n := range names {
		builder.Add(one, &Message{Exchange: n[0], RoutingKey: n[1], TTL: NoTTL})
	}
	batch := builder.Seal(Session{1, 1}, 1)
	var reader MessageReader
	for i, want := range names {
		m, err := reader.Read(batch, uint32(i))
		if got := [2]string{m.Exchange, m.RoutingKey}; err != nil || got != want {
			t.Errorf("message %d: %q, error %v; want %q", i, got, err, want)
		}
	}
}
