package revert

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnEventIsLoggedOnceAndKeptForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		r := NewRecord(slog.New(slog.NewTextHandler(&logged, nil)))
		e := Event{Cause: "test", VHost: "/", Queue: "orders", What: "something happened", Loss: "nothing"}
		r.Note(e)
		time.Sleep(Kept)
		r.Note(e)
		if got := r.Events(); len(got) != 1 || strings.Count(logged.String(), "queue=orders") != 1 {
			t.Fatalf("events = %v, log = %q, want the event once in each", got, &logged)
		}
		time.Sleep(time.Second)
		if got := r.Events(); len(got) != 0 {
			t.Fatalf("events after a day = %v, want none", got)
		}
	})
}

func TestOneCauseDoesNotDisplaceAnother(t *testing.T) {
	r := NewRecord(slog.New(slog.DiscardHandler))
	r.Note(Event{Cause: "rare"})
	for i := range 2 * maxPerCause {
		r.Note(Event{Cause: "frequent", What: strconv.Itoa(i)})
	}
	if got := r.Events(); len(got) != 1+maxPerCause || got[0].Cause != "rare" || got[1].What != strconv.Itoa(maxPerCause) {
		t.Fatalf("got %d events that begin with %v, want the rare one and the latest %d others", len(got), got[:2], maxPerCause)
	}
}
