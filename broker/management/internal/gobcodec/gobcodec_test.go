package gobcodec

import (
	"bytes"
	"encoding/gob"
	"reflect"
	"strings"
	"testing"
	"time"
)

type inner struct {
	At     time.Time
	Counts map[string]uint64
}

type current struct {
	Name  string
	Parts []inner
}

// older is the type of another release.
type older struct {
	Removed float64
	Name    string
}

func plain(t testing.TB, v any) []byte {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(v); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

var examples = []current{
	{}, {Name: "a"}, {Parts: []inner{{time.Unix(5, 0).UTC(), map[string]uint64{"x": 1}}}}, {Name: strings.Repeat("long", maxPooledBytes)}, {Name: "b"},
}

func TestMessagesAreThoseOfANewEncoder(t *testing.T) {
	var c Codec[current]
	for range 3 {
		for i := range examples {
			message := c.Append(nil, &examples[i])
			if !bytes.Equal(message, plain(t, &examples[i])) {
				t.Errorf("example %d is encoded differently", i)
			}
			var got, fromOlder current
			if err := c.Decode(message, &got); err != nil || !reflect.DeepEqual(got, examples[i]) {
				t.Errorf("example %d is decoded as %.50v: %v", i, got, err)
			}
			if err := c.Decode(plain(t, older{1, "old"}), &fromOlder); err != nil || fromOlder.Name != "old" {
				t.Errorf("another release's message is decoded as %v: %v", fromOlder, err)
			}
			if c.Decode(message[:len(message)-1], new(current)) == nil {
				t.Errorf("example %d is decoded without its last byte", i)
			}
		}
	}
}

// The result for a message does not depend on the messages before it.
func FuzzDecode(f *testing.F) {
	valid := plain(f, &examples[2])
	f.Add(valid)
	f.Add(plain(f, older{1, "old"}))
	var c Codec[current]
	f.Fuzz(func(t *testing.T, message []byte) {
		var want current
		wantErr := gob.NewDecoder(bytes.NewReader(message)).Decode(&want)
		for range 2 {
			var got current
			if err := c.Decode(message, &got); (err == nil) != (wantErr == nil) || (err == nil && got.Name != want.Name) {
				t.Fatalf("got %v, %v; want %v, %v", got, err, want, wantErr)
			}
		}
		if err := c.Decode(valid, new(current)); err != nil {
			t.Fatalf("the next valid message fails: %v", err)
		}
	})
}
