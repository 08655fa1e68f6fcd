package main

import (
	"strings"
	"testing"
)

func TestUnknownCommandGetsASuggestion(t *testing.T) {
	for typed, want := range map[string]string{"serve": "did you mean 'server'?", "list queues": "'list_queues'?", "frobnicate": "warren help"} {
		root, args := command(), strings.Fields(typed)
		root.SetArgs(args)
		err := root.Execute()
		if err == nil || !strings.Contains(withSuggestion(err, root, args).Error(), want) {
			t.Errorf("warren %s: %v, want %s", typed, err, want)
		}
	}
}
