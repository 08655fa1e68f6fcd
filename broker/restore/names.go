package restore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"
)

// rawNames carries names that are not valid UTF-8, because JSON strings would corrupt them. Each key is a queue's position in a Request or
// Report. Each value holds the virtual host and the queue name.
type rawNames map[int][2][]byte

func (raw rawNames) add(at int, n Name) {
	if !utf8.ValidString(n.VHost) || !utf8.ValidString(n.Name) {
		raw[at] = [2][]byte{[]byte(n.VHost), []byte(n.Name)}
	}
}

func (raw rawNames) apply(queues int, name func(at int) *Name) error {
	for at, parts := range raw {
		if at < 0 || at >= queues {
			return fmt.Errorf("raw_names refers to position %d of %d queues", at, queues)
		}
		name(at).VHost, name(at).Name = string(parts[0]), string(parts[1])
	}
	return nil
}

type (
	plainRequest Request
	plainReport  Report

	requestJSON struct {
		plainRequest
		Raw rawNames `json:"raw_names,omitempty"`
	}
	reportJSON struct {
		plainReport
		Raw rawNames `json:"raw_names,omitempty"`
	}
)

// MarshalJSON preserves names that are not UTF-8.
func (r Request) MarshalJSON() ([]byte, error) {
	raw := rawNames{}
	for at, q := range r.Queues {
		raw.add(at, q.Name)
	}
	return json.Marshal(requestJSON{plainRequest(r), raw})
}

// UnmarshalJSON refuses unknown fields.
func (r *Request) UnmarshalJSON(text []byte) error {
	var j requestJSON
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&j); err != nil {
		return err
	}
	*r = Request(j.plainRequest)
	return j.Raw.apply(len(r.Queues), func(at int) *Name { return &r.Queues[at].Name })
}

// MarshalJSON preserves names that are not UTF-8.
func (r Report) MarshalJSON() ([]byte, error) {
	raw := rawNames{}
	for at, q := range r.Queues {
		raw.add(at, q.Name)
	}
	return json.Marshal(reportJSON{plainReport(r), raw})
}

// UnmarshalJSON reverses MarshalJSON.
func (r *Report) UnmarshalJSON(text []byte) error {
	var j reportJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	*r = Report(j.plainReport)
	return j.Raw.apply(len(r.Queues), func(at int) *Name { return &r.Queues[at].Name })
}
