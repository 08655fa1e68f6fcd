package charts

import (
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
)

func TestAStandbyFollowsOnlyAtInstallation(t *testing.T) {
	const values = `standby: {primaryUrls: ["https://a", "https://b"], ownUrls: ["https://w"],
  existingSecret: link, caKey: ca.crt, maxLag: 5m}`
	const want = "ctl follow https://a,https://b --if-unpaired --own-url https://w --max-lag 5m " +
		"--from-cacert /etc/warren/standby/ca.crt --from-password-file /etc/warren/standby/password"
	for _, object := range rendered(t, values) {
		job, ok := decode(t, object).(*batch.Job)
		if !ok {
			continue
		}
		pod := job.Spec.Template.Spec
		follow := pod.Containers[0]
		if got := strings.Join(follow.Args, " "); got != want || job.Annotations["helm.sh/hook"] != "post-install" {
			t.Errorf("the job has the annotations %v, and runs\n%s, want\n%s", job.Annotations, got, want)
		}
		user := follow.Env[len(follow.Env)-1]
		if user.ValueFrom.SecretKeyRef.Name != "link" || pod.Volumes[0].Secret.SecretName != "link" || len(follow.VolumeMounts) != 1 {
			t.Errorf("the job lacks the credentials:\n%s", object)
		}
		return
	}
	t.Error("there is no job")
}

func TestIncompleteStandbyValuesAreRejected(t *testing.T) {
	for values, want := range map[string]string{
		`standby: {primaryUrls: ["https://a"], ownUrls: ["https://w"]}`: "existingSecret",
		`standby: {primaryUrls: ["https://a"], existingSecret: link}`:   "ownUrls",
		`standby: {primaryUrls: ["https://u:secret@a"]}`:                "primaryUrls",
		`standby: {primaryUrl: "https://a"}`:                            "primaryUrl",
	} {
		if _, err := Render(values, "Helm"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", values, err, want)
		}
	}
}
