package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// GitHub's runner gives the variables of `env` to the `docker exec` that starts a step in the job's container.
func TestWorkflowsKeepDockerHostFromTheRunner(t *testing.T) {
	workflows, err := filepath.Glob("../.github/workflows/*.yml")
	if err != nil || len(workflows) == 0 {
		t.Fatalf("no workflows: %v", err)
	}
	for _, workflow := range workflows {
		if strings.Contains(read(t, workflow), "DOCKER_HOST:") {
			t.Errorf("%s sets DOCKER_HOST in env; export it in the step's script", workflow)
		}
	}
}

// The bug report form, which actionlint does not check, must be valid YAML and require the archive of `weft support`.
func TestIssueFormRequiresSupportArchive(t *testing.T) {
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
