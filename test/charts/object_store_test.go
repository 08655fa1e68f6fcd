package charts

import (
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
)

func TestObjectStoreValuesReachTheNodes(t *testing.T) {
	for _, c := range []struct{ values, env, account string }{
		{values: ""},
		{values: "{objectStore: null, serviceAccountName: null}"}, // values reused from an older chart
		{
			values: `objectStore: {url: "s3://bucket/a b", endpoint: "http://store:8333", region: eu-west-1, existingSecret: keys}`,
			env: "WARREN_OBJECT_STORE=s3://bucket/a b WARREN_OBJECT_STORE_ENDPOINT=http://store:8333 AWS_REGION=eu-west-1 " +
				"AWS_ACCESS_KEY_ID=keys/AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY=keys/AWS_SECRET_ACCESS_KEY",
		},
		{values: `{objectStore: {url: "s3://bucket"}, serviceAccountName: broker}`, env: "WARREN_OBJECT_STORE=s3://bucket", account: "broker"},
		{
			values: `objectStore: {url: "s3://bucket", instanceCredentials: true}`,
			env:    "WARREN_OBJECT_STORE=s3://bucket WARREN_OBJECT_STORE_INSTANCE_CREDENTIALS=true",
		},
		{
			values: `objectStore: {url: "s3://b", addressing: virtual, encryption: "aws:kms", kmsKeyId: key, scrubRate: "0", scrubInterval: 30d}`,
			env: "WARREN_OBJECT_STORE=s3://b WARREN_OBJECT_STORE_ADDRESSING=virtual WARREN_OBJECT_STORE_ENCRYPTION=aws:kms " +
				"WARREN_OBJECT_STORE_KMS_KEY_ID=key WARREN_OBJECT_STORE_SCRUB_RATE=0 WARREN_OBJECT_STORE_SCRUB_INTERVAL=30d",
		},
	} {
		var env []string
		var account string
		for _, object := range rendered(t, c.values) {
			set, ok := decode(t, object).(*apps.StatefulSet)
			if !ok {
				continue
			}
			account = set.Spec.Template.Spec.ServiceAccountName
			for _, v := range set.Spec.Template.Spec.Containers[0].Env {
				if !strings.HasPrefix(v.Name, "AWS_") && !strings.HasPrefix(v.Name, "WARREN_OBJECT_STORE") {
					continue
				}
				if v.ValueFrom != nil {
					v.Value = v.ValueFrom.SecretKeyRef.Name + "/" + v.ValueFrom.SecretKeyRef.Key
				}
				env = append(env, v.Name+"="+v.Value)
			}
		}
		if got := strings.Join(env, " "); got != c.env || account != c.account {
			t.Errorf("%s: environment %q and service account %q, want %q and %q", c.values, got, account, c.env, c.account)
		}
	}
}

func TestInvalidObjectStoreValuesAreRejected(t *testing.T) {
	for values, want := range map[string]string{
		`objectStore: {existingSecret: keys}`:                                   "without objectStore.url",
		`objectStore: {endpoint: "https://store"}`:                              "without objectStore.url",
		`objectStore: {url: "s3://bucket", addressing: host}`:                   "addressing",
		`objectStore: {url: bucket}`:                                            "url",
		`objectStore: {url: "s3://id:secret@bucket"}`:                           "url",
		`objectStore: {url: "s3://bucket", endpoint: "store:9000"}`:             "endpoint",
		`objectStore: {url: "s3://bucket", endpoint: "https://id:secret@host"}`: "endpoint",
		`objectStore: {url: "s3://bucket", secretAccessKey: secret}`:            "secretAccessKey",
	} {
		if _, err := Render(values, "Helm"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", values, err, want)
		}
	}
}
