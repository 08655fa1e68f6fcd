package topology

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestEventExchangeNeedsLevel3AndCannotBeDeclaredByClients(t *testing.T) {
	top, x := New(), NewEventExchange("/")
	if err := CheckNewExchange(&x); !errors.Is(err, ErrAccessRefused) {
		t.Errorf("for a client: %v", err)
	}
	top.SetLevel(level.Second)
	if _, err := top.Apply(DeclareExchange{Exchange: x}); !errors.Is(err, ErrAccessRefused) {
		t.Errorf("at level 2: %v", err)
	}
	top.SetLevel(level.Third)
	if r, err := top.Apply(DeclareExchange{Exchange: x}); err != nil || !r.Created {
		t.Errorf("at level 3: %v", err)
	}
}
