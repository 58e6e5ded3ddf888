# The fields of Chaos Mesh 2.x, written from its documentation for the linter.
#
#   name: text | bool | bytes | any | int [LOW..HIGH] | one of A B C      a value
#   name!: …                                                             required
#   name: [shape]        a list           name: {"*": shape}             a mapping with free keys
#   name: {…}            an object        name: $shape                   a shape of `shapes`
#   "+": [shape, …]      the fields of these shapes too

shapes:
  selector:
    namespaces: [text]
    fieldSelectors: {"*": text}
    labelSelectors: {"*": text}
    annotationSelectors: {"*": text}
    expressionSelectors: [{key!: text, operator!: text, values: [text]}]
    nodes: [text]
    nodeSelectors: {"*": text}
    pods: {"*": [text]}
    podPhaseSelectors: [text]
  targets:
    selector!: $selector
    mode!: one of one all fixed fixed-percent random-max-percent
    value: text
  experiment:
    "+": [targets]
    duration: text
    remoteCluster: text
  containers:
    "+": [experiment]
    containerNames: [text]
  time: {sec!: int, nsec!: int}
  chaos:
    awsChaos: any
    azureChaos: any
    blockChaos: $BlockChaos
    dnsChaos: $DNSChaos
    gcpChaos: any
    httpChaos: $HTTPChaos
    ioChaos: $IOChaos
    jvmChaos: $JVMChaos
    kernelChaos: $KernelChaos
    networkChaos: $NetworkChaos
    physicalmachineChaos: any
    podChaos: $PodChaos
    stressChaos: $StressChaos
    timeChaos: $TimeChaos
  schedule:
    "+": [chaos]
    schedule!: text
    type!: text
    concurrencyPolicy: one of Forbid Allow
    historyLimit: int 1..
    startingDeadlineSeconds: int 1..

kinds:
  PodChaos:
    "+": [containers]
    action!: one of pod-kill pod-failure container-kill
    gracePeriod: int 0..
  NetworkChaos:
    "+": [experiment]
    action!: one of netem delay loss duplicate corrupt partition bandwidth
    delay:
      latency!: text
      jitter: text
      correlation: text
      reorder: {reorder!: text, gap!: int, correlation: text}
    loss: {loss!: text, correlation: text}
    duplicate: {duplicate!: text, correlation: text}
    corrupt: {corrupt!: text, correlation: text}
    rate: {rate!: text}
    bandwidth: {rate!: text, limit!: int 1.., buffer!: int 1.., peakrate: int 0.., minburst: int 0..}
    direction: one of to from both
    target: $targets
    externalTargets: [text]
    device: text
    targetDevice: text
  IOChaos:
    "+": [containers]
    action!: one of latency fault attrOverride mistake
    volumePath!: text
    path: text
    methods: [text]
    percent: int
    delay: text
    errno: int
    attr:
      ino: int
      size: int
      blocks: int
      atime: $time
      mtime: $time
      ctime: $time
      kind: text
      perm: int
      nlink: int
      uid: int
      gid: int
      rdev: int
    mistake: {filling: one of zero random, maxOccurrences: int 1.., maxLength: int 1..}
  StressChaos:
    "+": [containers]
    stressors:
      cpu: {workers!: int ..8192, load: int 0..100, options: [text]}
      memory: {workers!: int ..8192, size: text, oomScoreAdj: int -1000..1000, options: [text]}
    stressngStressors: text
  TimeChaos:
    "+": [containers]
    timeOffset!: text
    clockIds: [text]
  DNSChaos:
    "+": [containers]
    action!: one of error random
    patterns: [text]
  HTTPChaos:
    "+": [experiment]
    target!: one of Request Response
    port: int
    path: text
    method: text
    code: int
    request_headers: {"*": text}
    response_headers: {"*": text}
    abort: bool
    delay: text
    replace:
      path: text
      method: text
      body: bytes
      code: int
      queries: {"*": text}
      headers: {"*": text}
    patch:
      body: {type!: text, value!: text}
      queries: [[text]]
      headers: [[text]]
    tls: {secretName!: text, secretNamespace!: text, certName!: text, keyName!: text, caName: text}
  KernelChaos:
    "+": [containers]
    failKernRequest!:
      failtype!: int 0..2
      callchain: [{funcname: text, parameters: text, predicate: text}]
      headers: [text]
      probability: int 0..100
      times: int 0..
  BlockChaos:
    "+": [containers]
    action!: one of delay
    volumeName!: text
    delay: {latency: text, jitter: text, correlation: text}
  JVMChaos:
    "+": [containers]
    action!: one of latency return exception stress gc ruleData mysql
    name: text
    class: text
    method: text
    port: int
    pid: int
    latency: int
    returnValue: text
    exception: text
    cpuCount: int
    memType: text
    ruleData: text
    database: text
    table: text
    sqlType: text
    mysqlConnectorVersion: text
  StatusCheck:
    type!: one of HTTP
    mode: one of Synchronous Continuous
    duration: text
    intervalSeconds: int 1..
    timeoutSeconds: int 1..
    failureThreshold: int 1..
    successThreshold: int 1..
    recordsHistoryLimit: int 1..1000
    http:
      url!: text
      method: one of GET POST
      headers: {"*": [text]}
      body: text
      criteria!: {statusCode!: text}
  Schedule:
    "+": [schedule]
    workflow: $Workflow
  Workflow:
    entry!: text
    templates!:
    - "+": [chaos]
      name!: text
      templateType!: text
      deadline: text
      children: [text]
      task: {container: any, volumes: any, labels: any}
      conditionalBranches: [{target!: text, expression: text}]
      schedule: $schedule
      statusCheck: $StatusCheck
      abortWithStatusCheck: bool

# Kinds of the group that are known and whose fields the linter does not check.
unchecked:
- AWSChaos
- AzureChaos
- GCPChaos
- PhysicalMachine
- PhysicalMachineChaos
- PodHttpChaos
- PodIOChaos
- PodNetworkChaos
- RemoteCluster
- WorkflowNode
