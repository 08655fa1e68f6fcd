package queue

import (
	"fmt"
	"testing"
)

func TestQueuesShareEqualSettingsButChangeSeparately(t *testing.T) {
	s := NewState()
	settings := func(id ID, length int64) Settings {
		return Settings{VHost: "/", Name: fmt.Sprint(id), MaxLength: Limit{Set: true, N: length}}
	}
	s.Apply(Entry{Commands: []Command{Configure{1, settings(1, 0)}, Configure{2, settings(2, 0)}}})
	for _, s := range []*State{restored(t, s), s} {
		if s.Queue(1).settings != s.Queue(2).settings {
			t.Error("equal settings are stored twice")
		}
		for length := range int64(2 * maxSharedSettings) {
			s.Apply(Entry{Commands: []Command{Configure{2, settings(2, length)}}})
			if a, b := s.Queue(1).Settings(), s.Queue(2).Settings(); a != settings(1, 0) || b != settings(2, length) {
				t.Fatalf("after limiting queue 2 to %d messages, the settings are %+v and %+v", length, a, b)
			}
		}
		if len(s.settings) > maxSharedSettings {
			t.Errorf("%d settings are cached, want at most %d", len(s.settings), maxSharedSettings)
		}
	}
}
