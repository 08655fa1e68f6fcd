package topology

import (
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func jmsExchanges() []DeclareExchange {
	return []DeclareExchange{
		{Exchange: Exchange{VHost: "/", Name: "x", Type: JMSTopic}},
		{Exchange: Exchange{VHost: "/", Name: "x", Type: Delayed, Arguments: Arguments{delayedType: JMSTopic}}, Group: 1},
	}
}

func TestAJMSTopicExchangeNeedsLevel2(t *testing.T) {
	for _, declare := range jmsExchanges() {
		top := atLevel(level.First)
		if _, err := top.Apply(declare); !errors.Is(err, ErrPreconditionFailed) || !strings.Contains(err.Error(), "needs cluster level 2") {
			t.Errorf("%s at level 1: %v", declare.Exchange.Type, err)
		}
		top.SetLevel(level.Second)
		if _, err := top.Apply(declare); err != nil {
			t.Errorf("%s at level 2: %v", declare.Exchange.Type, err)
		}
	}
}

func TestAJMSBindingNeedsAValidSelector(t *testing.T) {
	for _, declare := range jmsExchanges() {
		top := New()
		if _, err := top.Apply(declare); err != nil {
			t.Fatal(err)
		}
		bind := func(arguments Arguments) error {
			_, err := top.Apply(Bind{Binding: Binding{VHost: "/", Source: "x", Destination: "amq.fanout", ToExchange: true, Arguments: arguments}})
			return err
		}
		for _, arguments := range []Arguments{nil, {JMSSelector: true}, {JMSSelector: "price > 10"}} {
			if err := bind(arguments); !errors.Is(err, ErrPreconditionFailed) || !strings.Contains(err.Error(), JMSSelector) {
				t.Errorf("bind with %v: %v", arguments, err)
			}
		}
		if err := bind(Arguments{JMSSelector: "'true'."}); err != nil {
			t.Fatal(err)
		}
		if _, err := RestoreTopology(top.AppendSnapshot(nil)); err != nil {
			t.Error(err)
		}
		top.Bindings("/")[0].Arguments[JMSSelector] = "invalid"
		if _, err := RestoreTopology(top.AppendSnapshot(nil)); err == nil {
			t.Error("a snapshot with an invalid selector is accepted")
		}
	}
}
