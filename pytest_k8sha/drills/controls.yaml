# The controls that a drill is evidence for. A compliance owner confirms this mapping: copy the file
# (`k8sha evidence controls > controls.yaml`), correct it, fill in the two fields below, and pass it as --controls.
confirmed_by:
confirmed_on:

# How the mapping was derived. Reports print this text. After a confirmation, they do so only if you have changed it.
origin: >-
  An AI language model proposed this mapping, and no person has reviewed it. The entry for NIS2 follows the wording of
  the directive. The other entries were not compared with the text of their sources.

# The URL of your OSCAL system security plan, which the assessment plan then imports.
system_security_plan:

# The prefix of a control's id, and the source that defines its controls.
frameworks:
  CIS-K8s: CIS Kubernetes Benchmark
  DORA: Regulation (EU) 2022/2554, by article
  ISO-22301: ISO 22301:2019, by clause
  ISO-27001: ISO/IEC 27001:2022, Annex A
  NIS2: Directive (EU) 2022/2555, by article
  NIST-800-34: NIST SP 800-34 Rev. 1
  NIST-800-53r5: NIST SP 800-53 Rev. 5
  PCI-4: PCI DSS v4
  PCI-DSS-4: PCI DSS v4
  SOC2: AICPA Trust Services Criteria (2017)

# A control with `steps` applies only to a drill that ran a step of one of these kinds.
controls:
  - {id: "SOC2:A1.3", topic: Recovery procedures are tested}
  - {id: "ISO-22301:8.5", topic: Exercise programme}
  - {id: "ISO-27001:A.5.30", topic: ICT readiness for business continuity}
  - {id: "ISO-27001:A.8.13", topic: Backups, steps: [restore]}
  - {id: "ISO-27001:A.8.14", topic: Redundancy, steps: [experiment, switch]}
  - {id: "NIST-800-53r5:CP-4", topic: The contingency plan is tested}
  - {id: "NIST-800-53r5:CP-9", topic: Backups, steps: [restore]}
  - {id: "NIST-800-53r5:CP-10", topic: Recovery of the system, steps: [restore, switch]}
  - {id: "PCI-4:12.10", topic: Incident response}
  - {id: "NIS2:21(2)(c)", topic: "Business continuity, such as backup management and disaster recovery, and crisis management"}
  - {id: "DORA:11", topic: Response and recovery}
  - {id: "DORA:12", topic: Backup and restoration, steps: [restore]}
  - {id: "DORA:25", topic: Testing of ICT systems, steps: [experiment, restore, switch, verify]}
