//go:build long

package page

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/idp"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/script"
)

// The user logs in through the second of two identity providers. Each provider has its own signing key and audience.
func TestLoginWithMultipleIdentityProviders(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	orders, billing := idp.New(t, false), idp.New(t, false)
	billing.Audience = "billing"
	n := live.Start(t, node.Config{
		Auth: node.Auth{
			Backends: []node.Step{{Authenticates: node.OAuth2, Authorizes: node.OAuth2}},
			OAuth2: oauth2.Config{
				Servers:   []oauth2.Server{{ID: orders.Audience, Provider: "first"}, {ID: billing.Audience, Provider: "second"}},
				Providers: map[string]oauth2.Provider{"first": {Issuer: orders.URL}, "second": {Issuer: billing.URL}},
			},
		},
		Management: node.Management{SignIn: []oauth2.SignInConfig{
			{Server: orders.Audience, Label: "Orders", ClientID: "page", Provider: orders.URL},
			{Server: billing.Audience, Label: "Billing", ClientID: "page", Provider: billing.URL},
		}},
	}, "n1")[0]
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if _, err := script.Run(ctx, script.Command{
		Argv: []string{"node", "providers.mjs", "http://" + n.HTTP, billing.URL},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin", "test", "node", "node_modules")},
	}); err != nil {
		t.Error(err)
	}
}
