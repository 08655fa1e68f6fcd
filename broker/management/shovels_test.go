package management

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

// shovelValue returns a valid definition in which keys override the defaults.
func shovelValue(keys string) string {
	return `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://u:secret@h",` + keys + `}`
}

func TestShovelRoutes(t *testing.T) {
	const put = `PUT /api/parameters/shovel/%2F/s {"value":`
	newWorld(t).steps([]step{
		{put + `{"src-uri":"amqp://","src-queue":"a"}}`, 400, `Validation failed\n\nKey \"dest-uri\" not found in s\n`},
		{put + shovelValue(`"dest-protocol":"amqp10"`) + "}", 400, `Key \"dest-address\" not found in s`},
		{"GET /api/shovels/vhost/%2F/s", 404, objectNotFound},
		{put + shovelValue(`"internal":true`) + "}", 201, ""},
		{"GET /api/shovels/vhost/%2F/s", 200, `"component":"shovel","name":"s"`},
		{"DELETE /api/shovels/vhost/%2F/s", 405, "Cannot delete protected shovel"},
		{put + shovelValue(`"internal":false`) + "}", 204, ""},
		{"DELETE /api/shovels/vhost/%2F/s", 204, ""},
		{"GET /api/parameters/shovel", 200, "[]"},
		{"DELETE /api/shovels/vhost/%2F/s", 204, ""},
		{"DELETE /api/shovels/vhost/none/s", 404, objectNotFound},
		{"GET /api/shovels/none", 404, objectNotFound},
	})
}

func TestAShovelNeedsItsSettersAccessToLocalVHosts(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
	w.addUser("p", "policymaker", "own")
	for keys, want := range map[string]string{
		`"src-uri":"amqp:///own"`:  "",
		`"src-uri":"amqp://"`:      `user \"p\" may not connect to vhost \"/\"`,
		`"src-uri":"amqp:///none"`: `may not connect to vhost \"none\"`,
		`"src-uri":"amqp://h","dest-uri":["amqp://h","amqp:///%2F"]`: `may not connect to vhost \"/\"`,
	} {
		got := w.as("p", `PUT /api/parameters/shovel/own/s {"value":`+shovelValue(keys)+"}")
		if (got.Code == 400) != (want != "") || got.Code > 400 || !strings.Contains(got.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", keys, got.Code, got.Body, want)
		}
	}
}

func TestAnImportTakesAMQP10Shovels(t *testing.T) {
	w := newWorld(t)
	code, report := w.post("/api/definitions/%2F", `{"parameters":[
		{"component":"shovel","name":"new","value":`+shovelValue(`"dest-protocol":"amqp10","dest-address":"/queues/b"`)+`},
		{"component":"shovel","name":"old","value":`+shovelValue(`"dest-queue":"b"`)+`}]}`)
	if code != 200 || len(report.Skipped) > 0 {
		t.Errorf("the import returned %d and skipped %v", code, report.Skipped)
	}
	w.steps([]step{{"GET /api/parameters/shovel?columns=name", 200, `[{"name":"new"},{"name":"old"}]`}})
}

func TestAShovelThatCannotRunYetIsWarnedOf(t *testing.T) {
	value := shovelValue(`"dest-queue":"b"`)
	for _, request := range []string{
		`PUT /api/parameters/shovel/%2F/s {"value":` + value + `}`,
		`POST /api/definitions/%2F {"parameters":[{"component":"shovel","name":"s","value":` + value + `}]}`,
	} {
		w := newWorld(t)
		w.top.SetLevel(level.Second)
		if got := w.warnings(request); !strings.Contains(got, "until all nodes are upgraded") {
			t.Errorf("%s warns %q", request, got)
		}
	}
}
