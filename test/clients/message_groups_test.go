//go:build long

package clients

import "testing"

func TestMessageGroupsExample(t *testing.T) { runPikaExample(t, "docs/use/message-groups.md") }
