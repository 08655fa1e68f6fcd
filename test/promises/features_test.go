//go:build system

package promises

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// fixtureLevel is the highest cluster level whose features the test data uses.
const fixtureLevel = level.Sixth

// features is a virtual host with test data for the features added from cluster level 2 on. The node needs the options of featureCluster.
type features struct {
	t     *testing.T
	node  *cluster.Node
	vhost string
	level uint64 // the level at which the data is written; at least 3

	// withoutRounds, if set, runs a function while the node's standby copies nothing.
	withoutRounds func(func())
}

func (f fixture) features(t *testing.T, n *cluster.Node, clusterLevel uint64) features {
	return features{t: t, node: n, vhost: f.name("features"), level: clusterLevel}
}

// featureCluster returns the options of a cluster that can store the features of a level. If groupsPerNode is 0, the default applies.
func featureCluster(t *testing.T, size, groupsPerNode int, clusterLevel uint64) cluster.Options {
	o := cluster.Options{Size: size, Protocols: true}
	if groupsPerNode > 0 {
		o.Args = []string{"--groups-per-node", strconv.Itoa(groupsPerNode)}
	}
	if clusterLevel >= level.Fourth {
		o.Args = append(o.Args, "--on-mismatch", "update") // for the queue "updated" in writeControls
	}
	if clusterLevel >= level.Fifth {
		addBucket(t, &o)
	}
	return o
}

// api sends a request in the form "METHOD PATH [BODY]", where @ stands for the virtual host.
func (f features) api(line string) any {
	f.t.Helper()
	method, rest, _ := strings.Cut(strings.ReplaceAll(line, "@", f.vhost), " ")
	path, body, _ := strings.Cut(rest, " ")
	return call(f.t, f.node, method, path, body)
}

func (f features) connect() client { return connectAs(f.t, f.node, "guest", f.vhost) }

var featureDefinitions = []string{
	// State added in cluster level 2. The pattern "^..$" tests byte-wise matching, because the queue name "é" is one character but two
	// bytes.
	`PUT /vhosts/@-streams {"default_queue_type":"stream"}`,
	`PUT /queues/@-streams/default {"durable":true}`,
	`PUT /policies/@/bytes {"pattern":"^..$","apply-to":"queues","definition":{"max-length":1,"delivery-count-semantics":"4.2"}}`,
	`PUT /queues/@/é {"durable":true,"arguments":{"x-queue-type":"quorum"}}`,
	`PUT /queues/@/redeclared {"durable":true,"arguments":{"x-queue-type":"quorum","x-consumer-timeout":600000}}`,
	`PUT /queues/@/redeclared {"durable":true,"arguments":{"x-queue-type":"quorum"}}`,
	`PUT /queues/@/rejecting {"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"wide"}}`,
	`PUT /exchanges/@/jms {"type":"x-jms-topic","durable":true}`,
	`POST /bindings/@/e/jms/q/selected {"arguments":{"rjms_erlang_selector":"{'>',{ident,<<\"int\">>},1}."}}`,

	// State added by level 3.
	`PUT /vhost-limits/@/max-publish-rate {"value":100000}`,
	`PUT /vhost-limits/@/max-publish-byte-rate {"value":100000000}`,
	`PUT /vhost-limits/@/max-stored-bytes {"value":100000000}`,
	`PUT /users/@-owner {"password":"guest","tags":""}`,
	`PUT /permissions/@/@-owner {"configure":".*","write":".*","read":".*"}`,
	`PUT /user-limits/@-owner/max-stored-bytes {"value":1000000}`,
	`PUT /queues/@/unique {"durable":true,"arguments":{"x-message-deduplication":true,"x-cache-size":10}}`,
	`PUT /policies/@/keys {"pattern":"^by-policy$","definition":{"x-message-deduplication":true,"x-cache-ttl":86400000,"group-key":"header:text"}}`,
	`PUT /queues/@/by-policy {"durable":true}`,
	`PUT /queues/@/by-number {"durable":true,"arguments":{"x-message-deduplication":true}}`,
	`PUT /exchanges/@/unique {"type":"x-message-deduplication","durable":true,"arguments":{"x-cache-size":10}}`,
	`POST /bindings/@/e/unique/q/by-exchange {}`,
	`PUT /queues/@/grouped {"durable":true,"arguments":{"x-group-key":"header:key"}}`,
	`PUT /queues/@/paused/pause`,
	`PUT /parameters/shovel/@/running {"value":{"src-uri":"amqp:///@","src-queue":"source","dest-uri":"amqp:///@","dest-queue":"shoveled"}}`,
	`PUT /parameters/shovel/@/paused {"value":{"src-uri":"amqp:///@","src-queue":"parked","dest-uri":"amqp:///@","dest-queue":"shoveled"}}`,
	`PUT /shovels/vhost/@/paused/pause`,
	`PUT /vhosts/@-upstream {}`,
	`PUT /exchanges/@-upstream/federated {"type":"fanout","durable":true}`,
	`PUT /exchanges/@/federated {"type":"fanout","durable":true}`,
	`POST /bindings/@/e/federated/q/downstream {}`,
	`PUT /parameters/federation-upstream/@/running {"value":{"uri":"amqp:///@-upstream"}}`,
	`PUT /parameters/federation-upstream/@/paused {"value":{"uri":"amqp:///@-upstream"}}`,
	`PUT /federation-upstreams/@/paused/pause`,
	`PUT /policies/@/federate {"pattern":"^federated$","apply-to":"exchanges","definition":{"federation-upstream":"running"}}`,
}

const (
	plainQueues   = "wide selected owned by-exchange paused source parked shoveled downstream scheduled tx-in tx-a tx-b filtered amqp10"
	level1Headers = 1024 // the maximum number of headers per message at cluster level 1
)

// write creates the virtual host. b is the build running on the node.
func (f features) write(b build) {
	f.writeRestored(b)
	for queue := range strings.FieldsSeq(plainQueues) {
		f.api(`PUT /queues/@/` + queue + ` {"durable":true}`)
	}
	for _, line := range featureDefinitions {
		f.api(line)
	}
	c := f.connect()
	defer c.conn.Close()
	for i := range 3 {
		for _, queue := range []string{"é", "unique", "by-policy", "paused", "tx-in", "filtered"} {
			c.publish("", queue, message(i))
		}
		c.publish("jms", "", message(i))
		c.publish("unique", "", message(i))
		grouped, scheduled := message(i), message(i)
		grouped.Headers["key"], scheduled.Headers["x-deliver-at"] = fmt.Sprint(i/2), time.Now().Add(12*time.Hour)
		c.publish("", "grouped", grouped)
		c.publish("", "scheduled", scheduled)
	}
	c.publish("", "by-number", withID(int32(17)))
	f.api(`DELETE /queues/@/scheduled/scheduled/id0`)
	f.api(`PUT /queues/@/scheduled/scheduled/id2 {"deliver_at":1}`)
	check(f.t, c.consumeOne("filtered", amqp.Table{"x-filter": "int = 1"}).Ack(false))
	f.awaitLength("filtered", 2)

	wide := amqp.Publishing{Headers: make(amqp.Table), Body: []byte("wide")}
	for i := range level1Headers {
		wide.Headers[fmt.Sprint("h", i)] = true
	}
	c.publish("", "rejecting", wide)
	check(f.t, c.get("rejecting").Reject(false)) // dead-lettering adds headers
	f.awaitLength("rejecting", 0)
	f.awaitLength("wide", 1)

	connectAs(f.t, f.node, f.vhost+"-owner", f.vhost).publish("", "owned", amqp.Publishing{Body: make([]byte, ownedBytes)})
	f.writeTransactions(c)
	f.writeAMQP10()
	f.writeMQTT()
	f.awaitLinks()
	c.publish("", "parked", text("parked"))
	if f.level >= level.Fourth {
		f.writeStreams()
		f.writeLedger()
		f.writeControls()
		f.writeDefinitionChanges()
		f.writeRetained()
		f.writeMQTTFlows()
		f.writeShovelCheckpoint()
	}
	if f.level >= level.Fifth {
		f.writeLevel5()
	}
	if f.level >= level.Sixth {
		f.writeLevel6(b)
	}
}

// withID returns a message with a deduplication ID.
func withID(id any) amqp.Publishing {
	return amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": id}, Body: fmt.Append(nil, id)}
}

const ownedBytes = 4321

// writeRestored creates the virtual host from a backup, to cover the log commands and state that only a restore writes.
func (f features) writeRestored(b build) {
	f.api(`PUT /vhosts/@ {}`)
	f.api(`PUT /queues/@/restored {"durable":true}`)
	f.connect().publish("", "restored", message(0))
	f.writeMQTTSession("restored")
	if f.level >= level.Fourth { // the state that backup format 2 adds
		f.api(`PUT /queues/@/restored-unique {"durable":true,"arguments":{"x-message-deduplication":true}}`)
		f.connect().publish("", "restored-unique", message(0))
		f.writeStream(restoredStream)
		f.writeInboundQoS2("restored")
	}
	file := filepath.Join(f.t.TempDir(), "backup")
	b.ctl(f.t, f.node, "backup", file, "--vhost", f.vhost)
	f.api(`DELETE /vhosts/@`)
	b.ctl(f.t, f.node, "restore", file)
}

// writeTransactions commits one transaction across three queues. It leaves a second transaction uncommitted.
func (f features) writeTransactions(c client) {
	ch, err := c.conn.Channel()
	check(f.t, err)
	check(f.t, ch.Tx())
	for _, body := range []string{"committed", "uncommitted"} {
		check(f.t, client{ch, c.conn, f.t}.get("tx-in").Ack(false))
		check(f.t, ch.Publish("", "tx-a", false, false, text(body)))
		check(f.t, ch.Publish("", "tx-b", false, false, text(body)))
		if body == "committed" {
			check(f.t, ch.TxCommit())
		}
	}
}

func (f features) awaitLength(queue string, want float64) {
	f.t.Helper()
	awaitLength(f.t, f.node, f.vhost, queue, want)
}

// awaitLinks waits until all unpaused shovels and federation links are running. It also waits for the federation link's upstream binding.
func (f features) awaitLinks() {
	eventually(f.t, func() error {
		links := list(f.api("GET /warren/links/@"))
		states := make(map[any]int)
		for _, l := range links {
			states[object(l)["state"]]++
		}
		bindings := list(f.api("GET /exchanges/@-upstream/federated/bindings/source"))
		if states["running"] != 2 || states["paused"] != 2 || len(bindings) == 0 {
			return fmt.Errorf("want 2 running links, 2 paused links and an upstream binding: %v, %v", links, bindings)
		}
		return nil
	})
}

// verify checks and consumes everything that write stored.
func (f features) verify() {
	// First check the state that backups omit: ledgers, segment files, message owners and MQTT wills.
	if f.level >= level.Fourth {
		f.verifyLedger()
		f.verifySegmentFiles()
	}
	if f.level >= level.Fifth {
		f.verifyStreamRecords()
	}
	if f.level >= level.Sixth {
		f.verifyMoves()
	}
	eventually(f.t, func() error {
		limits := object(list(f.api("GET /user-limits/@-owner"))[0])
		if object(limits["usage"])["max-stored-bytes"] != float64(ownedBytes) {
			return fmt.Errorf("want %d stored bytes in %v", ownedBytes, limits)
		}
		return nil
	})
	f.verifyInboundQoS2("offline")
	f.verifyMQTTWill()
	f.resendDuplicates()
	f.verifyContents()
}

// resendDuplicates publishes messages whose IDs are in the deduplication windows. verifyContents checks that they were dropped.
func (f features) resendDuplicates() {
	c := f.connect()
	c.publish("", "unique", message(0))
	c.publish("", "by-policy", message(0))
	c.publish("unique", "", message(0))
	c.publish("", "by-number", withID(int32(17))) // level 4 changed the digest of a number, but must still find the earlier one
	if f.level >= level.Fourth {
		c.publish("", "by-number", withID("17"))
		c.publish("", "restored-unique", message(0))
	}
}

// verifyRestored is like verify, but for a cluster restored from a backup. A restore pauses all shovels and federation links.
func (f features) verifyRestored() {
	f.api("PUT /shovels/vhost/@/running/resume")
	f.api("PUT /federation-upstreams/@/running/resume")
	if f.level >= level.Fourth { // backup format 1 omits unfinished QoS 2 handshakes and deduplication windows
		f.verifyInboundQoS2("offline")
		f.resendDuplicates()
	}
	f.verifyContents()
}

// verifyCopied is like verify, but for a standby after a switchover. The permissions of its local user, guest, were not copied.
func (f features) verifyCopied() {
	for _, vhost := range []string{"@", "@-streams", "@-upstream"} {
		f.api(`PUT /permissions/` + vhost + `/guest {"configure":".*","write":".*","read":".*"}`)
	}
	f.verifyInboundQoS2("offline")
	f.resendDuplicates()
	f.verifyContents()
}

func (f features) verifyContents() {
	t, c := f.t, f.connect()
	c.publish("", "é", text("new"))
	c.publish("jms", "", message(1))
	c.publish("jms", "", message(3))
	for queue, want := range map[string]string{
		"é": "new", "selected": "2 3", "unique": "0 1 2", "by-policy": "0 1 2", "by-exchange": "0 1 2", "paused": "", "scheduled": "2",
		"tx-in": "1 2", "tx-a": "committed", "tx-b": "committed", "filtered": "0 2", "restored": "0", "by-number": "17",
	} {
		f.expect(queue, bodies(c.drain(queue)), want)
	}
	f.api(`PUT /queues/@/paused/resume`)
	f.expect("resumed queue", bodies([]amqp.Delivery{c.get("paused"), c.get("paused"), c.get("paused")}), "0 1 2")
	f.expect("scheduled messages", len(list(object(f.api("GET /queues/@/scheduled/scheduled"))["messages"])), 1)
	f.api(`PUT /queues/@/scheduled/scheduled/id1 {"deliver_at":1}`)
	f.expect("rescheduled message", string(c.get("scheduled").Body), "1")
	f.expect("first message of each key", bodies([]amqp.Delivery{c.consumeOne("grouped", nil), c.consumeOne("grouped", nil)}), "0 2")
	f.expect("dead letter exceeds the header limit of level 1", len(c.get("wide").Headers) > level1Headers, true)
	f.expect("size of the owned message", len(c.get("owned").Body), ownedBytes)
	f.expect("default queue type", object(f.api("GET /queues/@-streams/default"))["type"], "stream")

	f.awaitLinks()
	c.publish("", "source", text("new"))
	f.expect("running shovel", string(c.get("shoveled").Body), "new")
	f.api("PUT /shovels/vhost/@/paused/resume")
	f.expect("resumed shovel", string(c.get("shoveled").Body), "parked")
	connectAs(t, f.node, "guest", f.vhost+"-upstream").publish("federated", "", text("new"))
	f.expect("federated exchange", string(c.get("downstream").Body), "new")
	f.verifyAMQP10()
	f.verifyMQTT()
	if f.level >= level.Fourth {
		f.expect("restored-unique", bodies(c.drain("restored-unique")), "0")
		f.verifyInboundQoS2("restored")
		f.verifyStreams()
		f.verifyRemovals()
		f.verifyControls()
		f.verifyDefinitionChanges()
		f.verifyRetained()
		f.verifyMQTTFlows()
		f.verifyShovelCheckpoint()
	}
	if f.level >= level.Fifth {
		f.verifyLevel5()
	}
	if f.level >= level.Sixth {
		f.verifyLevel6()
	}
}

func (f features) expect(what string, got, want any) {
	f.t.Helper()
	if got != want {
		f.t.Errorf("%s, %s: got %#v, want %#v", f.vhost, what, got, want)
	}
}
