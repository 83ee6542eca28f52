// Package project finds and reads the files of a Compose project, and plans their edits. For a change of containers, it
// hands its plan to package move. Compose recreates a service only for a label, which no container can get otherwise,
// and for a sidecar whose owner a killed command of 1.4.0 has replaced.
//
// Entry points: [NewPlan] for weft migrate, [NewPinPlan] for weft address pin, [NewGroupPlan] for weft policy groups
// and weft policy init, and [FindProject] for the commands that only look.
package project
