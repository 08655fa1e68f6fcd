//go:build system

package mqtt

func sessionScenarios() []scenario {
	return []scenario{
		{name: "a persistent session keeps subscriptions and messages", versions: allVersions, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/+/t q1
			queue mqtt-subscription-~aqos1
			bindings mqtt-subscription-~aqos1
			a DISCONNECT
			p CONNECT
			p PUBLISH ~/1/t first q1
			p PUBLISH ~/2/t second q1
			a CONNECT keep
			a read 2
			a DISCONNECT
			a CONNECT keep
			p PUBLISH ~/3/t end q1
			a drain`},
		{name: "a persistent session keeps QoS 0 subscriptions", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t
			a DISCONNECT
			a CONNECT keep
			p CONNECT
			p PUBLISH ~/t end q1
			a drain`},
		{name: "a clean session ends with its connection", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/t q1
			queue mqtt-subscription-~aqos1
			a DISCONNECT
			deleted mqtt-subscription-~aqos1
			a CONNECT keep`},
		{name: "a clean start discards the session", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/old q1
			a DISCONNECT
			p CONNECT
			p PUBLISH ~/old waiting q1
			a CONNECT
			deleted mqtt-subscription-~aqos1
			a SUBSCRIBE ~/new q1
			p PUBLISH ~/old later q1
			p PUBLISH ~/new end q1
			a drain`},
		{name: "a session without subscriptions is resumed", versions: oldAndNew, steps: `
			a CONNECT keep
			a DISCONNECT
			a CONNECT keep`},
		{name: "a session expires", steps: `
			a CONNECT keep expiry=1
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			deleted mqtt-subscription-~aqos1
			a CONNECT keep`},
		{name: "DISCONNECT changes the session expiry", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT expiry=0
			deleted mqtt-subscription-~aqos1
			a CONNECT keep expiry=1
			a SUBSCRIBE ~/t q1
			a DISCONNECT expiry=60
			sleep 1500ms
			a CONNECT keep
			b CONNECT
			b DISCONNECT expiry=60`},
		{name: "a session that is resumed with expiry 0 ends with the connection", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			a CONNECT keep expiry=0
			a PUBLISH ~/t m q1
			a read 1
			a DISCONNECT
			deleted mqtt-subscription-~aqos1
			a CONNECT keep`},
		{name: "subscription options are binding arguments", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/a/# q1 no-local as-published handling=1 sub-id=7
			a SUBSCRIBE ~/b q1
			a SUBSCRIBE ~/b q1 handling=2
			bindings mqtt-subscription-~aqos1`},
		{name: "a session moves between protocol versions", steps: `
			a CONNECT keep v=3.1.1
			a SUBSCRIBE ~/old q1
			a DISCONNECT
			a CONNECT keep
			a SUBSCRIBE ~/new q1 sub-id=3
			p CONNECT
			p PUBLISH ~/old 1 q1 u:k=v
			a read 1
			a UNSUBSCRIBE ~/old
			a DISCONNECT
			p PUBLISH ~/new 2 q1 u:k=v
			a CONNECT keep v=3.1.1
			a read 1
			a UNSUBSCRIBE ~/new
			p PUBLISH ~/old 3 q1
			p PUBLISH ~/new 4 q1
			bindings mqtt-subscription-~aqos1`},
		{name: "an unacknowledged message is resent as a duplicate", versions: allVersions, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			p CONNECT
			p PUBLISH ~/t m q1
			a read 1 hold
			a drop
			a CONNECT keep
			p PUBLISH ~/t end q1
			a drain`},
		{name: "deleting the queue ends the connection", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			DELETE queues/%2F/mqtt-subscription-~aqos1
			a closed`},
		{name: "a session ends when its queue is deleted", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			DELETE queues/%2F/mqtt-subscription-~aqos1
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			a CONNECT keep`},
		{name: "a will is sent unless the client disconnects normally", versions: allVersions, steps: `
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT will ~/will normal q1
			a DISCONNECT
			b CONNECT will ~/will dropped q1
			b drop
			w read 1
			c CONNECT will ~/will replaced q1
			d CONNECT id=~c
			w read 1
			e CONNECT keep will ~/will end
			e drop
			w drain`},
		{name: "a will keeps its properties", steps: `
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT will ~/will m q1 utf8=1 type=text/plain reply=~/r correlation=%00%ff u:b=1 u:a=2 u:b=3
			a DISCONNECT reason=4
			w read 1
			a CONNECT will ~/will error q1
			a DISCONNECT reason=0x80
			w read 1`},
		{name: "a delayed will is sent when the session ends", steps: `
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT will ~/will clean q1 delay=1000
			a drop
			w read 1
			b CONNECT keep expiry=1 will ~/will expired q1 delay=1000
			b drop
			w read 1`},
		{name: "resuming cancels a delayed will", steps: `
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT keep will ~/will disconnected q1 delay=50
			a DISCONNECT reason=4
			a CONNECT keep will ~/will replaced q1 delay=50
			b CONNECT keep id=~a will ~/will end q1 delay=1
			a closed
			b drop
			w drain`},
	}
}
