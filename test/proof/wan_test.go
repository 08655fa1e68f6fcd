package main

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheWANDelaysTrafficAndHoldsItWhileCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w wan
		sender, in := net.Pipe()
		out, receiver := net.Pipe()
		go w.forward(t.Context(), func() { out.Close() }, out, in)
		send := func() time.Duration {
			began := time.Now()
			if _, err := sender.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			if _, err := receiver.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		if took := send(); took != wanDelay {
			t.Errorf("a byte took %v, want %v", took, wanDelay)
		}
		time.AfterFunc(time.Minute, w.cut())
		if took := send(); took < time.Minute {
			t.Errorf("a byte took %v across a cut of one minute", took)
		}
		sender.Close()
		if rest, err := io.ReadAll(receiver); len(rest) > 0 || err != nil {
			t.Errorf("the stream ends with %q and the error %v", rest, err)
		}
	})
}
