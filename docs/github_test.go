package docs

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestIssueForm: the form, which actionlint does not read, is YAML and requires the archive of `weft support`.
func TestIssueForm(t *testing.T) {
	var form struct {
		Name, Description string
		Body              []struct {
			Type, ID    string
			Attributes  map[string]string
			Validations struct{ Required bool }
		}
	}
	if err := yaml.UnmarshalStrict([]byte(read(t, "../.github/ISSUE_TEMPLATE/bug.yml")), &form); err != nil {
		t.Fatal(err)
	}
	for _, field := range form.Body {
		if field.Validations.Required && strings.Contains(field.Attributes["description"], "`weft support") {
			return
		}
	}
	t.Error("no required field asks for weft support")
}
