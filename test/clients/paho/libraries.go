package main

import (
	"context"
	"net/url"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// client3 uses paho.mqtt.golang.
type client3 struct{ mqtt.Client }

func connect3(level uint) func(options) (client, bool) {
	return func(o options) (client, bool) {
		config := mqtt.NewClientOptions().AddBroker(o.url).SetProtocolVersion(level).SetClientID(o.id).SetTLSConfig(o.tls).
			SetCleanSession(!o.persistent).SetAutoReconnect(false).
			SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
				o.inbox <- message{m.Topic(), string(m.Payload()), m.Qos(), m.Retained()}
			})
		if o.will != "" {
			config.SetWill(o.will, "gone", 1, false)
		}
		c := client3{mqtt.NewClient(config)}
		return c, wait(c.Connect()).(*mqtt.ConnectToken).SessionPresent()
	}
}

func wait(t mqtt.Token) mqtt.Token {
	if !t.WaitTimeout(timeout) {
		panic("no response from the server")
	}
	return must(t, t.Error())
}

func (c client3) subscribe(filter string, qos byte) {
	for _, granted := range wait(c.Subscribe(filter, qos, nil)).(*mqtt.SubscribeToken).Result() {
		equal(granted, qos)
	}
}

func (c client3) publish(m message) { wait(c.Publish(m.topic, m.qos, m.retain, m.payload)) }
func (c client3) disconnect()       { c.Disconnect(uint(timeout.Milliseconds())) }

// client5 uses paho.golang.
type client5 struct{ *autopaho.ConnectionManager }

func connect5(o options) (client, bool) {
	resumed, failed := make(chan bool, 1), make(chan error, 1)
	config := autopaho.ClientConfig{
		ServerUrls: []*url.URL{must(url.Parse(o.url))}, TlsCfg: o.tls, ConnectTimeout: timeout, CleanStartOnInitialConnection: !o.persistent,
		OnConnectionUp:   func(_ *autopaho.ConnectionManager, ack *paho.Connack) { resumed <- ack.SessionPresent },
		OnConnectionDown: func() bool { return false },
		OnConnectError:   func(err error) { failed <- err },
		ClientConfig: paho.ClientConfig{ClientID: o.id, PacketTimeout: timeout, OnPublishReceived: []func(paho.PublishReceived) (bool, error){
			func(r paho.PublishReceived) (bool, error) {
				o.inbox <- message{r.Packet.Topic, string(r.Packet.Payload), r.Packet.QoS, r.Packet.Retain}
				return true, nil
			},
		}},
	}
	if o.persistent {
		config.SessionExpiryInterval = 600
	}
	if o.will != "" {
		config.WillMessage = &paho.WillMessage{Topic: o.will, Payload: []byte("gone"), QoS: 1}
	}
	c := client5{must(autopaho.NewConnection(context.Background(), config))}
	select {
	case present := <-resumed:
		return c, present
	case err := <-failed:
		panic(err)
	}
}

func (c client5) subscribe(filter string, qos byte) {
	ack := must(c.Subscribe(context.Background(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: qos}}}))
	equal(ack.Reasons[0], qos)
}

func (c client5) publish(m message) {
	must(c.Publish(context.Background(), &paho.Publish{Topic: m.topic, Payload: []byte(m.payload), QoS: m.qos, Retain: m.retain}))
}

func (c client5) disconnect() { check(c.Disconnect(context.Background())) }
