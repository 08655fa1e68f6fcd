// Package promises tests the current build against every release. For each release it checks that:
//
//   - a data directory written by the release opens with all its contents (data_test.go),
//   - a backup taken by the release is restored (backup_test.go),
//   - a cluster upgrades from it one node at a time under load (upgrade_test.go),
//   - the objects of its tiered streams stay readable under their keys, and can be restored from the bucket alone (tiering_test.go),
//   - a primary and its standby upgrade from it one cluster at a time (standby_test.go),
//   - its commands, flags, settings, environment variables, HTTP routes, JSON fields, metrics and
//     Helm values still exist (commands_test.go, settings_test.go, api_test.go,
//     metrics_test.go, helm_test.go),
//   - its exported Go API is still compatible (goapi_test.go), and has grown only by the names in goapi_additions.txt.
//
// The tests need the build tag "system". Releases are listed in releases_test.go, which must agree
// with the table in CONTRIBUTING.md. Each is built from the git history and cached in
// bin/releases/VERSION. The tests ask the released binary for its names and never compare help texts.
// WARREN_BIN selects the current binary; by default it is built from the working tree.
package promises
