package management

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/dryrun"
)

// migrated returns a message whose x-death a client has published.
func migrated(t *testing.T, entry wire.Table) queue.Message {
	t.Helper()
	raw, err := (&wire.Properties{Headers: wire.Table{"x-death": []any{entry}}}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return queue.Message{RoutingKey: "q", Properties: raw}
}

func rejectedBy(source string) wire.Table {
	return wire.Table{"reason": "rejected", "queue": source, "exchange": "shop", "routing-keys": []any{"key"}}
}

const requeueOfQ = "POST " + messagesOfQ + "/requeue "

func TestNewReplayOptionsWaitForTheUpgrade(t *testing.T) {
	w := withDeadLetters(t)
	w.steps([]step{
		{requeueOfQ + `{"numbers":[1],"original_address":true}`, 409, "needs cluster level 7"},
		{"GET " + messagesOfQ + "/deaths?split=error", 409, "needs cluster level 7"},
		{"GET " + messagesOfQ + "?header_group=none:error", 409, "needs cluster level 7"},
	})
	w.top.SetLevel(level.Seventh)
	w.steps([]step{
		{requeueOfQ + `{"numbers":[1],"original_address":"perhaps"}`, 400, "not_boolean"},
		{requeueOfQ + `{"numbers":[1],"original_address":true,"state":"dead_lettered"}`, 400, "does not apply"},
		{"POST " + messagesOfQ + `/move {"numbers":[1],"original_address":true,"to":{"queue":"q"}}`, 400, "unknown field"},
		{requeueOfQ + `{"numbers":[1,9],"original_address":true}`, 200, `"destinations":{"q":1}`},
	})
	if want := []leader.Operation{{Numbers: []uint64{1}, To: &leader.Destination{Back: true, OriginalAddress: true}}}; !reflect.DeepEqual(w.operated, want) {
		t.Errorf("operations: %+v", w.operated)
	}
}

func TestMigratedDeadLettersAreGroupedAndReplayed(t *testing.T) {
	w := newWorld(t)
	w.keep(0)
	w.store(0, migrated(t, rejectedBy("q")), migrated(t, wire.Table{"reason": "expired", "queue": "q"}),
		migrated(t, wire.Table{"reason": "bored", "queue": "q"}), migrated(t, rejectedBy("")), migrated(t, rejectedBy(strings.Repeat("q", 256))))
	w.top.SetLevel(level.Seventh)
	w.steps([]step{
		{"GET " + messagesOfQ + "/deaths", 200, `{"reason":"expired","queue":"q","messages":1,"first":2,"last":2}],"others":3,`},
		{requeueOfQ + `{"filter":{"death_queue":"q"},"dry_run":true}`, 200, `{"done":2,"held":0,"failed":0,"next":null,"destinations":{"q":2},"unverified":2`},
		{requeueOfQ + `{"numbers":[1,2],"original_address":true,"dry_run":true}`, 200, `"failed":1,"reason":"not moved: the message's x-death header has no valid exchange`},
		{requeueOfQ + `{"numbers":[3,4,5],"dry_run":true}`, 200, `"failed":3,"reason":"not moved: the message was never dead-lettered"`},
	})
}

func TestAReplayNeedsThePermissionForItsDestination(t *testing.T) {
	for _, c := range []struct {
		write, fields, refusal string
	}{
		{"^amq.default$", `"numbers":[1,2,3]`, ""},
		{"^amq.default$", `"numbers":[1],"original_address":true`, ""},
		{"^q$", `"numbers":[1,2]`, ""},
		{"^q$", `"filter":{"death_queue":"q"}`, ""},
		{"^q$", `"numbers":[1],"state":"dead_lettered"`, ""},
		{"^q$", `"numbers":[1,3]`, "queue 'secret'"},
		{"^q$", `"filter":{}`, "queue 'secret'"},
		{"^q$", `"numbers":[2],"original_address":true`, "exchange 'shop'"},
		{"^amq.default$", `"numbers":[2],"original_address":true`, "exchange 'shop'"},
		{"^(q|shop)$", `"numbers":[1,2],"original_address":true`, ""},
		{"^$", `"numbers":[1]`, "queue 'q'"},
		{"^$", `"numbers":[9]`, "amq.default"},
	} {
		w := newWorld(t)
		w.keep(0)
		w.store(0, deadLetter(t, "q", queue.Rejected, wire.Properties{}), migrated(t, rejectedBy("q")), migrated(t, rejectedBy("secret")))
		w.top.SetLevel(level.Seventh)
		w.addUser("m", "management", "/")
		w.permissions[0].Write = c.write
		for _, dry := range []string{`,"dry_run":true`, ""} {
			got := w.as("m", requeueOfQ+"{"+c.fields+dry+"}")
			if (c.refusal == "" && got.Code != 200) || (c.refusal != "" && (got.Code != 401 || !strings.Contains(got.Body.String(), c.refusal) || w.operated != nil)) {
				t.Errorf("%s%s with write access to %s: %d %s, operations %+v", c.fields, dry, c.write, got.Code, got.Body, w.operated)
			}
		}
	}
}

func TestEachGroupOfASplitSelectsItsOwnMessages(t *testing.T) {
	w := newWorld(t)
	w.keep(0)
	trace := strings.Repeat("é", 5000)
	var list []queue.Message
	for _, headers := range []wire.Table{nil, {"a=b": ""}, {"a=b": trace + "1"}, {"a=b": trace + "2"}, {"a=b": "\xfe"}, {"a=b": "\xff"}, {"a=b": wire.Table{"n": int32(1)}}} {
		list = append(list, deadLetter(t, "q", queue.Rejected, wire.Properties{Headers: headers}))
	}
	w.store(0, append(list, list...)...)
	w.top.SetLevel(level.Seventh)
	w.addUser("m", "management", "/")
	var step struct {
		Groups []struct {
			Filter          string `json:"header_group"`
			Value           *string
			Messages, First uint64
		}
	}
	got := w.as("m", "GET "+messagesOfQ+"/deaths?split="+url.QueryEscape("a=b"))
	if err := json.Unmarshal(got.Body.Bytes(), &step); err != nil || len(step.Groups) != len(list) {
		t.Fatalf("%v: %s", err, got.Body)
	}
	for i, g := range step.Groups {
		w.as("m", fmt.Sprintf(`POST %s/delete {"filter":{"header_group":%q}}`, messagesOfQ, g.Filter))
		if want := []uint64{g.First, g.First + uint64(len(list))}; g.Messages != 2 || !reflect.DeepEqual(w.operated[i].Numbers, want) {
			t.Errorf("%+v selects %v, want %v", g, w.operated[i].Numbers, want)
		}
		if (g.Value == nil) != (i == 0) || (g.Value != nil && len(*g.Value) > 200+len("…")) {
			t.Errorf("group %d shows the value %v", i, g.Value)
		}
	}
}

func TestUnknownReasonsAndGroupsAreRefused(t *testing.T) {
	w := withDeadLetters(t)
	for _, reason := range []string{"delivery-limit", "Rejected", "rejected,expired"} {
		w.steps([]step{
			{"GET " + messagesOfQ + "?death_reason=" + reason, 400, "use one of rejected, expired, maxlen, delivery_limit"},
			{"POST " + messagesOfQ + `/delete {"filter":{"death_reason":"` + reason + `"}}`, 400, "unknown death reason"},
		})
	}
	w.steps([]step{{"GET " + messagesOfQ + "?header_group=error", 400, "must be copied"}, {"GET " + messagesOfQ + "/deaths?split=", 400, "split must be"}})
}

func TestAnEditKeepsTheTypeOfAHeader(t *testing.T) {
	price := wire.Decimal{Scale: 2, Value: 150}
	for _, c := range []struct {
		old  any
		json string
		want any // nil if the edit is refused
	}{
		{price, "2.75", wire.Decimal{Scale: 2, Value: 275}}, {price, "2", wire.Decimal{Scale: 2, Value: 200}},
		{price, "-0.001", wire.Decimal{Scale: 3, Value: -1}}, {price, "2000000000", wire.Decimal{Value: 2e9}}, {price, "1e10", nil},
		{int8(1), "-128", int8(-128)}, {int8(1), "128", nil}, {uint8(1), "-1", nil}, {uint32(1), "4294967295", uint32(1<<32 - 1)},
		{int16(1), "2.0", int16(2)}, {int32(1), "1.5", nil}, {int64(1), "4611686018427387905", int64(1<<62 + 1)}, {int64(1), "9223372036854775808", nil},
		{float32(1), "0.1", float32(0.1)}, {float32(1), "1e39", nil}, {1.5, "2", 2.0},
		{time.Unix(1, 0), "5", time.Unix(5, 0)}, {time.Unix(1, 0), "-5", nil}, {[]byte("a"), `"b"`, []byte("b")}, {int8(1), `"text"`, "text"},
		{wire.Table{"a": []any{int8(1), price}}, `{"a":[2,1.25,3]}`, wire.Table{"a": []any{int8(2), wire.Decimal{Scale: 2, Value: 125}, int64(3)}}},
		{wire.Table{"a": []any{[]byte{0xff}}}, `{"a":["/w=="]}`, nil},
	} {
		with := func(value any) queue.Message {
			return deadLetter(t, "full", queue.Rejected, wire.Properties{Headers: wire.Table{"h": value}})
		}
		w, _, published := forEditing(t, 0, with(c.old))
		request := editOf("1", `,"headers":{"h":`+c.json+"}")
		if c.want == nil {
			w.steps([]step{{request, 400, `the header \"h\"`}})
		} else if w.steps([]step{{request, 200, `"removed":true`}}); len(*published) != 1 || !bytes.Equal((*published)[0].Properties, with(c.want).Properties) {
			t.Errorf("%#v edited to %s: %+v", c.old, c.json, *published)
		}
	}
}

func TestAnEditWithTooManyHeadersIsRefusedBeforeTheMessageIsRead(t *testing.T) {
	w, _, _ := forEditing(t, 0)
	var headers []string
	for i := range 3000 {
		headers = append(headers, fmt.Sprintf(`"h%d":1`, i))
	}
	w.steps([]step{{editOf("1", `,"headers":{`+strings.Join(headers, ",")+"}"), 400, "names 3000 headers"}})
}

func TestAnEditRestoresTheAddressOfAMigratedDeadLetter(t *testing.T) {
	w, _, published := forEditing(t, 0, migrated(t, rejectedBy("full")))
	w.top.SetLevel(level.Seventh)
	w.steps([]step{{editOf("1", `,"original_address":true`), 200, `{"queue":"full","removed":true}`}})
	if m := (*published)[0]; m.Exchange != "shop" || m.RoutingKey != "key" || m.Died {
		t.Errorf("the copy is %+v", m)
	}
}

func TestARequestChangesNothingAfterItsClientHasLeft(t *testing.T) {
	for action, body := range map[string]string{"delete": `{"filter":{}}`, "requeue": `{"filter":{}}`, "edit": `{"number":1,"published_at":7}`} {
		w, _, published := forEditing(t, 0, deadLetter(t, "full", queue.Rejected, wire.Properties{}))
		ctx, leave := context.WithCancel(t.Context())
		browse := w.browse
		w.browse = func(id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error) {
			leave()
			return browse(id, b, filter)
		}
		w.server.Operator().ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", messagesOfQ+"/"+action, strings.NewReader(body)))
		if ctx.Err() == nil || w.operated != nil || len(*published) > 0 {
			t.Errorf("%s: %v, operations %+v, %d copies", action, ctx.Err(), w.operated, len(*published))
		}
	}
}

func TestDryRunsOfMessageRoutesCheckThePermissionsOnResources(t *testing.T) {
	w, _, published := forEditing(t, 0, deadLetter(t, "full", queue.Rejected, wire.Properties{}))
	w.addUser("m", "management", "/")
	dry := func(request string) string { return strings.Replace(request, "/api/", dryrun.Path("/api/"), 1) }
	writing := []string{editOf("1", ""), requeueOfQ + `{"numbers":[1]}`, "POST " + messagesOfQ + `/move {"numbers":[1],"to":{"queue":"full"}}`}
	all := append([]string{
		`POST /api/queues/%2F/q/get {"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, "POST " + messagesOfQ + `/delete {"numbers":[1]}`,
	}, writing...)
	for _, request := range all {
		if got := w.as("m", dry(request)); got.Code >= 300 {
			t.Errorf("%s with all permissions: %d %s", dry(request), got.Code, got.Body)
		}
	}
	refused := func(requests []string) {
		for _, request := range requests {
			if got, actual := w.as("m", dry(request)), w.as("m", request); got.Code != 401 || actual.Code != 401 {
				t.Errorf("%s with %+v: %d, and its dry run %d", request, w.permissions[0], actual.Code, got.Code)
			}
		}
	}
	w.permissions[0].Write = "^$"
	refused(writing)
	w.permissions[0].Write, w.permissions[0].Read = ".*", "^$"
	refused(all)
	if w.operated != nil || len(*published) > 0 {
		t.Errorf("operations %+v, %d copies", w.operated, len(*published))
	}
}

// A list omits an x-death that is too large for the converted headers, but the leader would read it.
func TestARestrictedReplayPassesOnNoMessageWithoutAVisibleDeath(t *testing.T) {
	w := newWorld(t)
	w.keep(0)
	w.store(0, deadLetter(t, "q", queue.Rejected, wire.Properties{}), migrated(t, nil))
	w.top.SetLevel(level.Seventh)
	w.addUser("m", "management", "/")
	w.permissions[0].Write = "^q$"
	got := w.as("m", requeueOfQ+`{"filter":{}}`)
	if !strings.Contains(got.Body.String(), `"failed":1`) || len(w.operated) != 1 || !reflect.DeepEqual(w.operated[0].Numbers, []uint64{1}) {
		t.Errorf("%d %s, operations %+v", got.Code, got.Body, w.operated)
	}
}

func TestAnEditedCopyIsMarkedLikeAReplay(t *testing.T) {
	w, _, published := forEditing(t, 0, deadLetter(t, "full", queue.Rejected, wire.Properties{}))
	if code, body := w.do(editOf("1", "")); code != 200 || !xdeath.WasMovedTo(&(*published)[0], "full") {
		t.Errorf("%d %s, copies %+v", code, body, *published)
	}
}

// failingStore fails every move, and names only the first cause, as a leader does.
type failingStore struct{ *world }

func (failingStore) Operate(_ context.Context, _ queue.ID, o leader.Operation) (leader.Operated, error) {
	return leader.Operated{Failed: uint64(len(o.Numbers)), Cause: "not moved: the message was never dead-lettered"}, nil
}

func TestAFailedReplayGivesEachReasonOnce(t *testing.T) {
	w := newWorld(t)
	w.keep(0)
	w.store(0, migrated(t, nil), migrated(t, rejectedBy("gone")), migrated(t, nil), migrated(t, rejectedBy("gone")))
	w.top.SetLevel(level.Seventh)
	w.server.cfg.Messages = failingStore{w}
	w.rewire()
	for _, body := range []string{`{"filter":{},"dry_run":true}`, `{"filter":{}}`, `{"numbers":[1,2,3,4]}`} {
		_, got := w.do(requeueOfQ + body)
		if !strings.Contains(got, `"failed":4,`) || strings.Count(got, "never dead-lettered") != 1 || strings.Count(got, "no longer exists") != 1 {
			t.Errorf("%s: %s", body, got)
		}
	}
}

func TestAnEditFinishesIfItsClientLeavesWhileTheCopyIsStored(t *testing.T) {
	w, b, _ := forEditing(t, 0, deadLetter(t, "full", queue.Rejected, wire.Properties{}))
	ctx, leave := context.WithCancel(t.Context())
	b.OnPublish = func(storing context.Context, _ *queue.Message) error {
		leave()
		return storing.Err()
	}
	request := httptest.NewRequestWithContext(ctx, "POST", messagesOfQ+"/edit", strings.NewReader(`{"number":1,"published_at":7}`))
	if w.server.Operator().ServeHTTP(httptest.NewRecorder(), request); ctx.Err() == nil || len(w.operated) != 1 {
		t.Errorf("%v, operations %+v", ctx.Err(), w.operated)
	}
}
