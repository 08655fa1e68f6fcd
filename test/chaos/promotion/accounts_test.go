package promotion

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// exampleAccounts has m1 to m3 in queue a, of which m3 was consumed before the recovery point, and m4 to m6 in stream b.
func exampleAccounts() *accounts {
	a := newAccounts(second(0))
	for _, queue := range strings.Fields("a a a b b b") {
		a.publish(message{queue: queue, stream: queue == "b"}).confirmed = second(1)
	}
	a.settle(a.messages["m3"], true)
	a.messages["m3"].left, a.point = second(2), second(10)
	return &a
}

// sized gives every message 10 bytes.
func sized(c Contents) Contents {
	for _, stored := range c {
		for i := range stored {
			stored[i].Bytes = 10
		}
	}
	return c
}

func TestAccountsAfterAFailBack(t *testing.T) {
	limits := map[string]limit{"a": {length: 1}, "b": {retention: 40}}
	for _, c := range []struct{ name, a, b, want string }{
		{"complete", "m1 m2", "m4 m5 m6", ""},
		{"twice in a queue", "m1 m2 m1", "m4 m5 m6", ""},
		{"retention has removed the oldest", "m1 m2", "m5 m6", ""},
		{"retention has removed too much", "m1 m2", "m6", "lost lost"},
		{"a gap in a stream", "m1 m2", "m4 m6", "lost"},
		{"a length limit excuses nothing", "m2", "m4 m5 m6", "lost"},
		{"resurrected", "m1 m2 m3", "m4 m5 m6", "resurrected"},
		{"twice in a stream", "m1 m2", "m4 m5 m6 m6", "duplicate"},
		{"never published", "m1 m2 m9", "m4 m5 m6", "unexpected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := exampleAccounts()
			a.checkComplete(sized(holding(c.a, c.b)), limits, "at the end")
			expectViolations(t, &a.history, c.want)
		})
	}
}

func TestOnlyTheFirstPrimarysLengthLimitMayRemoveAMessage(t *testing.T) {
	for length, want := range map[int]string{1: "", 2: "lost"} {
		a, limits := exampleAccounts(), map[string]limit{"a": {length: length}}
		a.observe(holding("m2", "m4 m5 m6"), limits)
		a.checkComplete(holding("m2", "m4 m5 m6"), limits, "at the end")
		expectViolations(t, &a.history, want)
	}
}

func TestAMessageThatThePrimaryHasLostStaysOwed(t *testing.T) {
	a, primary := exampleAccounts(), holding("m2", "m4 m5 m6")
	if lost := a.noteLoss(primary, []string{"a"}); len(lost) != 1 || lost[0] != "m1" {
		t.Fatalf("the primary has lost %v, want m1", lost)
	}
	a.observe(primary, nil)
	a.checkComplete(holding("m1 m2", "m4 m5 m6"), nil, "at the end")
	expectViolations(t, &a.history, "")
	a.checkComplete(primary, nil, "at the end")
	expectViolations(t, &a.history, "lost")
}

func TestASecondDeliveryMustBeFlagged(t *testing.T) {
	a := exampleAccounts()
	a.receive("a", "m1", false)
	a.receive("a", "m1", true)
	a.receive("dead letters", "m1", false)
	expectViolations(t, &a.history, "")
	a.receive("a", "m1", false)
	expectViolations(t, &a.history, "unflagged")
}

func TestAnInventedLimitIsNoVersion(t *testing.T) {
	versions := []map[string]any{{"max-length": 5, "overflow": "drop-head"}, {"message-ttl": int64(7_200_000)}}
	for text, want := range map[string]bool{
		`{"max-length":5,"overflow":"drop-head"}`: true, `{"message-ttl":7200000}`: true,
		`{"message-ttl":315360000000}`: false, `{"overflow":"drop-head"}`: false,
	} {
		var got map[string]json.RawMessage
		if err := json.Unmarshal([]byte(text), &got); err != nil {
			t.Fatal(err)
		}
		if isVersion(got, versions) != want {
			t.Errorf("%s is a version: %t, want %t", text, !want, want)
		}
	}
}

func TestALinkBreaksAtTheGivenByte(t *testing.T) {
	var l Link
	l.breakAfter(10)
	for _, want := range []int{6, 4, 0} {
		if n, err := l.Pass(6); n != want || errors.Is(err, ErrBroken) != (want < 6) {
			t.Errorf("%d of 6 bytes pass, with the error %v; want %d", n, err, want)
		}
	}
	l.repair()
	if n, err := l.Pass(6); n != 6 || err != nil {
		t.Errorf("%d of 6 bytes pass a repaired link, with the error %v", n, err)
	}
}

func TestOnlyAPossibleRepeatInAStreamHasTheHeader(t *testing.T) {
	for _, c := range []struct {
		stream         string
		forked, marked bool
		want           string
	}{
		{"m4 m5 m6 m6", true, true, ""},
		{"m4 m5 m6 m6", true, false, "unflagged"},
		{"m4 m5 m6", false, true, "flagged"},
	} {
		a, contents := exampleAccounts(), holding("m1 m2", c.stream)
		a.forked, contents["b"][len(contents["b"])-1].Marked = c.forked, c.marked
		a.checkComplete(contents, nil, "at the end")
		expectViolations(t, &a.history, c.want)
	}
}
