package clients

import "testing"

func TestMessageGroupsExample(t *testing.T) { runPikaExample(t, "docs/message-groups.md") }
