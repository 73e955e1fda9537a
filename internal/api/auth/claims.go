package auth

import (
	"fmt"
	"strings"
)

// claimAt returns the claim with a name, or else the one at a path such as realm_access.roles, or nil.
// Each name on the path may have dots too.
func claimAt(claims map[string]any, path string) any {
	if value, found := claims[path]; found {
		return value
	}
	for i, c := range path {
		if inner, isObject := claims[path[:i]].(map[string]any); isObject && c == '.' {
			if value := claimAt(inner, path[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

func (i *issuer) groupsIn(claims map[string]any) (names []string) {
	switch value := claimAt(claims, i.groupsClaim).(type) {
	case string: // some issuers send a list of one in this way
		return []string{value}
	case []any:
		for _, entry := range value {
			if name, isText := entry.(string); isText {
				names = append(names, name)
			}
		}
	}
	return names
}

// describeGroups says for a refusal which groups a JWT has.
func (i *issuer) describeGroups(claims map[string]any) string {
	if names := i.groupsIn(claims); len(names) > 0 {
		return fmt.Sprintf("the claim %q has %d: %.1500q", i.groupsClaim, len(names), strings.Join(names, ", "))
	}
	if claimAt(claims, "_claim_names."+i.groupsClaim) != nil { // Entra ID does this above 200 groups
		return fmt.Sprintf("the issuer has left the claim %q out of the token; let it send fewer groups", i.groupsClaim)
	}
	return fmt.Sprintf("the token has none in the claim %q", i.groupsClaim)
}
