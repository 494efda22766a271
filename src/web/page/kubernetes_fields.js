// The fields of the objects that Kubernetes stores, by API version and message, as of k8s.io/api v0.38.0.
// packaging/build/kubernetes_fields.py writes this file, and kubernetes.js explains its notation.

/** @type {Record<string, Record<string, string>>} */
export const kFields = {
  'admissionregistration.k8s.io/v1': {
    ApplyConfiguration: `1:expression?`,
    AuditAnnotation: `1:key 2:valueExpression`,
    ExpressionWarning: `2:fieldRef 3:warning`,
    JSONPatch: `1:expression?`,
    MatchCondition: `1:name 2:expression`,
    MatchResources: `1:namespaceSelector:meta.LabelSelector 2:objectSelector:meta.LabelSelector
      3:resourceRules[]:NamedRuleWithOperations 4:excludeResourceRules[]:NamedRuleWithOperations 7:matchPolicy`,
    MutatingAdmissionPolicy: `1:metadata:meta.ObjectMeta 2:spec:MutatingAdmissionPolicySpec`,
    MutatingAdmissionPolicyBinding: `1:metadata:meta.ObjectMeta 2:spec:MutatingAdmissionPolicyBindingSpec`,
    MutatingAdmissionPolicyBindingSpec: `1:policyName? 2:paramRef:ParamRef 3:matchResources:MatchResources`,
    MutatingAdmissionPolicySpec: `1:paramKind:ParamKind 2:matchConstraints:MatchResources 3:variables[]:Variable
      4:mutations[]:Mutation 5:failurePolicy 6:matchConditions[]:MatchCondition 7:reinvocationPolicy?`,
    MutatingWebhook: `1:name 2:clientConfig:WebhookClientConfig 3:rules[]:RuleWithOperations 4:failurePolicy
      5:namespaceSelector:meta.LabelSelector 6:sideEffects 7:timeoutSeconds:int 8:admissionReviewVersions[] 9:matchPolicy
      10:reinvocationPolicy 11:objectSelector:meta.LabelSelector 12:matchConditions[]:MatchCondition`,
    MutatingWebhookConfiguration: `1:metadata:meta.ObjectMeta 2:webhooks[]:MutatingWebhook`,
    Mutation: `2:patchType 3:applyConfiguration:ApplyConfiguration 4:jsonPatch:JSONPatch`,
    NamedRuleWithOperations: `1:resourceNames[] 2::RuleWithOperations`,
    ParamKind: `1:apiVersion? 2:kind?`,
    ParamRef: `1:name? 2:namespace? 3:selector:meta.LabelSelector 4:parameterNotFoundAction`,
    Rule: `1:apiGroups[] 2:apiVersions[] 3:resources[] 4:scope`,
    RuleWithOperations: `1:operations[] 2::Rule`,
    ServiceReference: `1:namespace 2:name 3:path 4:port:int`,
    TypeChecking: `1:expressionWarnings[]:ExpressionWarning`,
    ValidatingAdmissionPolicy: `1:metadata:meta.ObjectMeta 2:spec:ValidatingAdmissionPolicySpec
      3:status:ValidatingAdmissionPolicyStatus`,
    ValidatingAdmissionPolicyBinding: `1:metadata:meta.ObjectMeta 2:spec:ValidatingAdmissionPolicyBindingSpec`,
    ValidatingAdmissionPolicyBindingSpec: `1:policyName? 2:paramRef:ParamRef 3:matchResources:MatchResources
      4:validationActions[]`,
    ValidatingAdmissionPolicySpec: `1:paramKind:ParamKind 2:matchConstraints:MatchResources 3:validations[]:Validation
      4:failurePolicy 5:auditAnnotations[]:AuditAnnotation 6:matchConditions[]:MatchCondition 7:variables[]:Variable`,
    ValidatingAdmissionPolicyStatus: `1:observedGeneration?:int 2:typeChecking:TypeChecking 3:conditions[]:meta.Condition`,
    ValidatingWebhook: `1:name 2:clientConfig:WebhookClientConfig 3:rules[]:RuleWithOperations 4:failurePolicy
      5:namespaceSelector:meta.LabelSelector 6:sideEffects 7:timeoutSeconds:int 8:admissionReviewVersions[] 9:matchPolicy
      10:objectSelector:meta.LabelSelector 11:matchConditions[]:MatchCondition`,
    ValidatingWebhookConfiguration: `1:metadata:meta.ObjectMeta 2:webhooks[]:ValidatingWebhook`,
    Validation: `1:expression 2:message? 3:reason 4:messageExpression?`,
    Variable: `1:name 2:expression`,
    WebhookClientConfig: `1:service:ServiceReference 2:caBundle? 3:url`,
  },
  'admissionregistration.k8s.io/v1beta1': {
    ApplyConfiguration: `1:expression?`,
    AuditAnnotation: `1:key 2:valueExpression`,
    ExpressionWarning: `2:fieldRef 3:warning`,
    JSONPatch: `1:expression?`,
    MatchCondition: `1:name 2:expression`,
    MatchResources: `1:namespaceSelector:meta.LabelSelector 2:objectSelector:meta.LabelSelector
      3:resourceRules[]:NamedRuleWithOperations 4:excludeResourceRules[]:NamedRuleWithOperations 7:matchPolicy`,
    MutatingAdmissionPolicy: `1:metadata:meta.ObjectMeta 2:spec:MutatingAdmissionPolicySpec`,
    MutatingAdmissionPolicyBinding: `1:metadata:meta.ObjectMeta 2:spec:MutatingAdmissionPolicyBindingSpec`,
    MutatingAdmissionPolicyBindingSpec: `1:policyName? 2:paramRef:ParamRef 3:matchResources:MatchResources`,
    MutatingAdmissionPolicySpec: `1:paramKind:ParamKind 2:matchConstraints:MatchResources 3:variables[]:Variable
      4:mutations[]:Mutation 5:failurePolicy 6:matchConditions[]:MatchCondition 7:reinvocationPolicy?`,
    MutatingWebhook: `1:name 2:clientConfig:WebhookClientConfig 3:rules[]:admissionregistration.k8s.io/v1.RuleWithOperations
      4:failurePolicy 5:namespaceSelector:meta.LabelSelector 6:sideEffects 7:timeoutSeconds:int 8:admissionReviewVersions[]
      9:matchPolicy 10:reinvocationPolicy 11:objectSelector:meta.LabelSelector 12:matchConditions[]:MatchCondition`,
    MutatingWebhookConfiguration: `1:metadata:meta.ObjectMeta 2:webhooks[]:MutatingWebhook`,
    Mutation: `2:patchType 3:applyConfiguration:ApplyConfiguration 4:jsonPatch:JSONPatch`,
    NamedRuleWithOperations: `1:resourceNames[] 2::admissionregistration.k8s.io/v1.RuleWithOperations`,
    ParamKind: `1:apiVersion? 2:kind?`,
    ParamRef: `1:name? 2:namespace? 3:selector:meta.LabelSelector 4:parameterNotFoundAction`,
    ServiceReference: `1:namespace 2:name 3:path 4:port:int`,
    TypeChecking: `1:expressionWarnings[]:ExpressionWarning`,
    ValidatingAdmissionPolicy: `1:metadata:meta.ObjectMeta 2:spec:ValidatingAdmissionPolicySpec
      3:status:ValidatingAdmissionPolicyStatus`,
    ValidatingAdmissionPolicyBinding: `1:metadata:meta.ObjectMeta 2:spec:ValidatingAdmissionPolicyBindingSpec`,
    ValidatingAdmissionPolicyBindingSpec: `1:policyName? 2:paramRef:ParamRef 3:matchResources:MatchResources
      4:validationActions[]`,
    ValidatingAdmissionPolicySpec: `1:paramKind:ParamKind 2:matchConstraints:MatchResources 3:validations[]:Validation
      4:failurePolicy 5:auditAnnotations[]:AuditAnnotation 6:matchConditions[]:MatchCondition 7:variables[]:Variable`,
    ValidatingAdmissionPolicyStatus: `1:observedGeneration?:int 2:typeChecking:TypeChecking 3:conditions[]:meta.Condition`,
    ValidatingWebhook: `1:name 2:clientConfig:WebhookClientConfig 3:rules[]:admissionregistration.k8s.io/v1.RuleWithOperations
      4:failurePolicy 5:namespaceSelector:meta.LabelSelector 6:sideEffects 7:timeoutSeconds:int 8:admissionReviewVersions[]
      9:matchPolicy 10:objectSelector:meta.LabelSelector 11:matchConditions[]:MatchCondition`,
    ValidatingWebhookConfiguration: `1:metadata:meta.ObjectMeta 2:webhooks[]:ValidatingWebhook`,
    Validation: `1:expression 2:message? 3:reason 4:messageExpression?`,
    Variable: `1:name 2:expression`,
    WebhookClientConfig: `1:service:ServiceReference 2:caBundle? 3:url`,
  },
  'apidiscovery.k8s.io/v2': {
    APIGroupDiscovery: `1:metadata:meta.ObjectMeta 2:versions[]:APIVersionDiscovery`,
    APIResourceDiscovery: `1:resource 2:responseKind:meta.GroupVersionKind 3:scope 4:singularResource 5:verbs[] 6:shortNames[]
      7:categories[] 8:subresources[]:APISubresourceDiscovery`,
    APISubresourceDiscovery: `1:subresource 2:responseKind:meta.GroupVersionKind 3:acceptedTypes[]:meta.GroupVersionKind
      4:verbs[]`,
    APIVersionDiscovery: `1:version 2:resources[]:APIResourceDiscovery 3:freshness?`,
  },
  'apps/v1': {
    ControllerRevision: `1:metadata:meta.ObjectMeta 2:data:wrapped 3:revision:int`,
    DaemonSet: `1:metadata:meta.ObjectMeta 2:spec:DaemonSetSpec 3:status:DaemonSetStatus`,
    DaemonSetCondition: `1:type 2:status 3:lastTransitionTime?:time 4:reason? 5:message?`,
    DaemonSetSpec: `1:selector:meta.LabelSelector 2:template:v1.PodTemplateSpec 3:updateStrategy:DaemonSetUpdateStrategy
      4:minReadySeconds?:int 6:revisionHistoryLimit:int`,
    DaemonSetStatus: `1:currentNumberScheduled:int 2:numberMisscheduled:int 3:desiredNumberScheduled:int 4:numberReady:int
      5:observedGeneration?:int 6:updatedNumberScheduled?:int 7:numberAvailable?:int 8:numberUnavailable?:int
      9:collisionCount:int 10:conditions[]:DaemonSetCondition`,
    DaemonSetUpdateStrategy: `1:type? 2:rollingUpdate:RollingUpdateDaemonSet`,
    Deployment: `1:metadata:meta.ObjectMeta 2:spec:DeploymentSpec 3:status:DeploymentStatus`,
    DeploymentCondition: `1:type 2:status 4:reason? 5:message? 6:lastUpdateTime?:time 7:lastTransitionTime?:time`,
    DeploymentSchedulingConfiguration: `1:schedulingPolicy:scheduling.k8s.io/v1.WorkloadPodGroupSchedulingPolicy
      2:schedulingConstraints:scheduling.k8s.io/v1.WorkloadPodGroupSchedulingConstraints
      3:disruptionMode:scheduling.k8s.io/v1.WorkloadPodGroupDisruptionMode
      4:resourceClaims[]:scheduling.k8s.io/v1.WorkloadPodGroupResourceClaim`,
    DeploymentSpec: `1:replicas:int 2:selector:meta.LabelSelector 3:template:v1.PodTemplateSpec 4:strategy:DeploymentStrategy
      5:minReadySeconds?:int 6:revisionHistoryLimit:int 7:paused?:bool 9:progressDeadlineSeconds:int
      10:scheduling:DeploymentSchedulingConfiguration`,
    DeploymentStatus: `1:observedGeneration?:int 2:replicas?:int 3:updatedReplicas?:int 4:availableReplicas?:int
      5:unavailableReplicas?:int 6:conditions[]:DeploymentCondition 7:readyReplicas?:int 8:collisionCount:int
      9:terminatingReplicas:int`,
    DeploymentStrategy: `1:type? 2:rollingUpdate:RollingUpdateDeployment`,
    ReplicaSet: `1:metadata:meta.ObjectMeta 2:spec:ReplicaSetSpec 3:status:ReplicaSetStatus`,
    ReplicaSetCondition: `1:type 2:status 3:lastTransitionTime?:time 4:reason? 5:message?`,
    ReplicaSetSpec: `1:replicas:int 2:selector:meta.LabelSelector 3:template:v1.PodTemplateSpec 4:minReadySeconds?:int`,
    ReplicaSetStatus: `1:replicas:int 2:fullyLabeledReplicas?:int 3:observedGeneration?:int 4:readyReplicas?:int
      5:availableReplicas?:int 6:conditions[]:ReplicaSetCondition 7:terminatingReplicas:int`,
    RollingUpdateDaemonSet: `1:maxUnavailable:int_or_string 2:maxSurge:int_or_string`,
    RollingUpdateDeployment: `1:maxUnavailable:int_or_string 2:maxSurge:int_or_string`,
    RollingUpdateStatefulSetStrategy: `1:partition:int 2:maxUnavailable:int_or_string`,
    StatefulSet: `1:metadata:meta.ObjectMeta 2:spec:StatefulSetSpec 3:status:StatefulSetStatus`,
    StatefulSetCondition: `1:type 2:status 3:lastTransitionTime?:time 4:reason? 5:message?`,
    StatefulSetOrdinals: `1:start:int`,
    StatefulSetPersistentVolumeClaimRetentionPolicy: `1:whenDeleted? 2:whenScaled?`,
    StatefulSetSpec: `1:replicas:int 2:selector:meta.LabelSelector 3:template:v1.PodTemplateSpec
      4:volumeClaimTemplates[]:v1.PersistentVolumeClaim 5:serviceName 6:podManagementPolicy?
      7:updateStrategy:StatefulSetUpdateStrategy 8:revisionHistoryLimit:int 9:minReadySeconds?:int
      10:persistentVolumeClaimRetentionPolicy:StatefulSetPersistentVolumeClaimRetentionPolicy 11:ordinals:StatefulSetOrdinals`,
    StatefulSetStatus: `1:observedGeneration?:int 2:replicas:int 3:readyReplicas?:int 4:currentReplicas?:int
      5:updatedReplicas?:int 6:currentRevision? 7:updateRevision? 9:collisionCount:int 10:conditions[]:StatefulSetCondition
      11:availableReplicas:int`,
    StatefulSetUpdateStrategy: `1:type? 2:rollingUpdate:RollingUpdateStatefulSetStrategy`,
  },
  'autoscaling/v1': {
    CrossVersionObjectReference: `1:kind 2:name 3:apiVersion?`,
    HorizontalPodAutoscaler: `1:metadata:meta.ObjectMeta 2:spec:HorizontalPodAutoscalerSpec
      3:status:HorizontalPodAutoscalerStatus`,
    HorizontalPodAutoscalerSpec: `1:scaleTargetRef:CrossVersionObjectReference 2:minReplicas:int 3:maxReplicas:int
      4:targetCPUUtilizationPercentage:int`,
    HorizontalPodAutoscalerStatus: `1:observedGeneration:int 2:lastScaleTime:time 3:currentReplicas:int 4:desiredReplicas:int
      5:currentCPUUtilizationPercentage:int`,
  },
  'autoscaling/v2': {
    ContainerResourceMetricSource: `1:name 2:target:MetricTarget 3:container`,
    ContainerResourceMetricStatus: `1:name 2:current:MetricValueStatus 3:container`,
    CrossVersionObjectReference: `1:kind 2:name 3:apiVersion?`,
    ExternalMetricSource: `1:metric:MetricIdentifier 2:target:MetricTarget`,
    ExternalMetricStatus: `1:metric:MetricIdentifier 2:current:MetricValueStatus`,
    HPAScalingPolicy: `1:type 2:value:int 3:periodSeconds:int`,
    HPAScalingRules: `1:selectPolicy 2:policies[]:HPAScalingPolicy 3:stabilizationWindowSeconds:int 4:tolerance:wrapped`,
    HorizontalPodAutoscaler: `1:metadata:meta.ObjectMeta 2:spec:HorizontalPodAutoscalerSpec
      3:status:HorizontalPodAutoscalerStatus`,
    HorizontalPodAutoscalerBehavior: `1:scaleUp:HPAScalingRules 2:scaleDown:HPAScalingRules`,
    HorizontalPodAutoscalerCondition: `1:type 2:status 3:lastTransitionTime?:time 4:reason? 5:message?
      6:observedGeneration:int`,
    HorizontalPodAutoscalerSpec: `1:scaleTargetRef:CrossVersionObjectReference 2:minReplicas:int 3:maxReplicas:int
      4:metrics[]:MetricSpec 5:behavior:HorizontalPodAutoscalerBehavior`,
    HorizontalPodAutoscalerStatus: `1:observedGeneration:int 2:lastScaleTime:time 3:currentReplicas?:int 4:desiredReplicas:int
      5:currentMetrics[]:MetricStatus 6:conditions[]:HorizontalPodAutoscalerCondition`,
    MetricIdentifier: `1:name 2:selector:meta.LabelSelector`,
    MetricSpec: `1:type 2:object:ObjectMetricSource 3:pods:PodsMetricSource 4:resource:ResourceMetricSource
      5:external:ExternalMetricSource 7:containerResource:ContainerResourceMetricSource`,
    MetricStatus: `1:type 2:object:ObjectMetricStatus 3:pods:PodsMetricStatus 4:resource:ResourceMetricStatus
      5:external:ExternalMetricStatus 7:containerResource:ContainerResourceMetricStatus`,
    MetricTarget: `1:type 2:value:wrapped 3:averageValue:wrapped 4:averageUtilization:int`,
    MetricValueStatus: `1:value:wrapped 2:averageValue:wrapped 3:averageUtilization:int`,
    ObjectMetricSource: `1:describedObject:CrossVersionObjectReference 2:target:MetricTarget 3:metric:MetricIdentifier`,
    ObjectMetricStatus: `1:metric:MetricIdentifier 2:current:MetricValueStatus 3:describedObject:CrossVersionObjectReference`,
    PodsMetricSource: `1:metric:MetricIdentifier 2:target:MetricTarget`,
    PodsMetricStatus: `1:metric:MetricIdentifier 2:current:MetricValueStatus`,
    ResourceMetricSource: `1:name 2:target:MetricTarget`,
    ResourceMetricStatus: `1:name 2:current:MetricValueStatus`,
  },
  'batch/v1': {
    CronJob: `1:metadata:meta.ObjectMeta 2:spec:CronJobSpec 3:status:CronJobStatus`,
    CronJobSpec: `1:schedule 2:startingDeadlineSeconds:int 3:concurrencyPolicy? 4:suspend:bool 5:jobTemplate:JobTemplateSpec
      6:successfulJobsHistoryLimit:int 7:failedJobsHistoryLimit:int 8:timeZone`,
    CronJobStatus: `1:active[]:v1.ObjectReference 4:lastScheduleTime:time 5:lastSuccessfulTime:time`,
    Job: `1:metadata:meta.ObjectMeta 2:spec:JobSpec 3:status:JobStatus`,
    JobCondition: `1:type 2:status 3:lastProbeTime?:time 4:lastTransitionTime?:time 5:reason? 6:message?`,
    JobSchedulingConfiguration: `1:schedulingPolicy:scheduling.k8s.io/v1.WorkloadPodGroupSchedulingPolicy
      2:schedulingConstraints:scheduling.k8s.io/v1.WorkloadPodGroupSchedulingConstraints
      3:disruptionMode:scheduling.k8s.io/v1.WorkloadPodGroupDisruptionMode
      4:resourceClaims[]:scheduling.k8s.io/v1.WorkloadPodGroupResourceClaim`,
    JobSpec: `1:parallelism:int 2:completions:int 3:activeDeadlineSeconds:int 4:selector:meta.LabelSelector
      5:manualSelector:bool 6:template:v1.PodTemplateSpec 7:backoffLimit:int 8:ttlSecondsAfterFinished:int 9:completionMode
      10:suspend:bool 11:podFailurePolicy:PodFailurePolicy 12:backoffLimitPerIndex:int 13:maxFailedIndexes:int
      14:podReplacementPolicy 15:managedBy 16:successPolicy:SuccessPolicy 17:scheduling:JobSchedulingConfiguration`,
    JobStatus: `1:conditions[]:JobCondition 2:startTime:time 3:completionTime:time 4:active?:int 5:succeeded?:int 6:failed?:int
      7:completedIndexes? 8:uncountedTerminatedPods:UncountedTerminatedPods 9:ready:int 10:failedIndexes 11:terminating:int`,
    JobTemplateSpec: `1:metadata:meta.ObjectMeta 2:spec:JobSpec`,
    PodFailurePolicy: `1:rules[]:PodFailurePolicyRule`,
    PodFailurePolicyOnExitCodesRequirement: `1:containerName 2:operator 3:values[]:int`,
    PodFailurePolicyOnPodConditionsPattern: `1:type 2:status`,
    PodFailurePolicyRule: `1:action 2:onExitCodes:PodFailurePolicyOnExitCodesRequirement
      3:onPodConditions[]:PodFailurePolicyOnPodConditionsPattern 4:name`,
    SuccessPolicy: `1:rules[]:SuccessPolicyRule`,
    SuccessPolicyRule: `1:succeededIndexes 2:succeededCount:int`,
    UncountedTerminatedPods: `1:succeeded[] 2:failed[]`,
  },
  'certificates.k8s.io/v1': {
    CertificateSigningRequest: `1:metadata:meta.ObjectMeta 2:spec:CertificateSigningRequestSpec
      3:status:CertificateSigningRequestStatus`,
    CertificateSigningRequestCondition: `1:type 2:reason? 3:message? 4:lastUpdateTime?:time 5:lastTransitionTime?:time
      6:status`,
    CertificateSigningRequestSpec: `1:request 2:username? 3:uid? 4:groups[] 5:usages[] 6:extra{}:strings 7:signerName
      8:expirationSeconds:int`,
    CertificateSigningRequestStatus: `1:conditions[]:CertificateSigningRequestCondition 2:certificate?`,
    ClusterTrustBundle: `1:metadata:meta.ObjectMeta 2:spec:ClusterTrustBundleSpec`,
    ClusterTrustBundleSpec: `1:signerName? 2:trustBundle`,
    PodCertificateRequest: `1:metadata:meta.ObjectMeta 2:spec:PodCertificateRequestSpec 3:status:PodCertificateRequestStatus`,
    PodCertificateRequestSpec: `1:signerName 2:podName 3:podUID 4:serviceAccountName 5:serviceAccountUID 6:nodeName 7:nodeUID
      8:maxExpirationSeconds:int 11:unverifiedUserAnnotations{} 12:stubPKCS10Request`,
    PodCertificateRequestStatus: `1:conditions[]:meta.Condition 2:certificateChain? 4:notBefore:time 5:beginRefreshAt:time
      6:notAfter:time`,
  },
  'certificates.k8s.io/v1beta1': {
    CertificateSigningRequest: `1:metadata:meta.ObjectMeta 2:spec:CertificateSigningRequestSpec
      3:status:CertificateSigningRequestStatus`,
    CertificateSigningRequestCondition: `1:type 2:reason? 3:message? 4:lastUpdateTime?:time 5:lastTransitionTime?:time
      6:status`,
    CertificateSigningRequestSpec: `1:request 2:username? 3:uid? 4:groups[] 5:usages[] 6:extra{}:strings 7:signerName
      8:expirationSeconds:int`,
    CertificateSigningRequestStatus: `1:conditions[]:CertificateSigningRequestCondition 2:certificate?`,
    ClusterTrustBundle: `1:metadata:meta.ObjectMeta 2:spec:ClusterTrustBundleSpec`,
    ClusterTrustBundleSpec: `1:signerName? 2:trustBundle`,
    PodCertificateRequest: `1:metadata:meta.ObjectMeta 2:spec:PodCertificateRequestSpec 3:status:PodCertificateRequestStatus`,
    PodCertificateRequestSpec: `1:signerName 2:podName 3:podUID 4:serviceAccountName 5:serviceAccountUID 6:nodeName 7:nodeUID
      8:maxExpirationSeconds:int 9:pkixPublicKey 10:proofOfPossession 11:unverifiedUserAnnotations{} 12:stubPKCS10Request`,
    PodCertificateRequestStatus: `1:conditions[]:meta.Condition 2:certificateChain? 4:notBefore:time 5:beginRefreshAt:time
      6:notAfter:time`,
  },
  'coordination.k8s.io/v1': {
    Lease: `1:metadata:meta.ObjectMeta 2:spec:LeaseSpec`,
    LeaseSpec: `1:holderIdentity 2:leaseDurationSeconds:int 3:acquireTime:microtime 4:renewTime:microtime 5:leaseTransitions:int
      6:strategy 7:preferredHolder`,
  },
  'discovery.k8s.io/v1': {
    Endpoint: `1:addresses[] 2:conditions:EndpointConditions 3:hostname 4:targetRef:v1.ObjectReference 5:deprecatedTopology{}
      6:nodeName 7:zone 8:hints:EndpointHints`,
    EndpointConditions: `1:ready:bool 2:serving:bool 3:terminating:bool`,
    EndpointHints: `1:forZones[]:ForZone 2:forNodes[]:ForNode`,
    EndpointPort: `1:name 2:protocol 3:port:int 4:appProtocol`,
    EndpointSlice: `1:metadata:meta.ObjectMeta 2:endpoints[]:Endpoint 3:ports[]:EndpointPort 4:addressType`,
    ForNode: `1:name`,
    ForZone: `1:name`,
  },
  'events.k8s.io/v1': {
    Event: `1:metadata:meta.ObjectMeta 2:eventTime:microtime 3:series:EventSeries 4:reportingController? 5:reportingInstance?
      6:action? 7:reason? 8:regarding:v1.ObjectReference 9:related:v1.ObjectReference 10:note? 11:type?
      12:deprecatedSource:v1.EventSource 13:deprecatedFirstTimestamp?:time 14:deprecatedLastTimestamp?:time
      15:deprecatedCount?:int`,
    EventSeries: `1:count:int 2:lastObservedTime:microtime`,
  },
  'flowcontrol.apiserver.k8s.io/v1': {
    ExemptPriorityLevelConfiguration: `1:nominalConcurrencyShares:int 2:lendablePercent:int`,
    FlowDistinguisherMethod: `1:type`,
    FlowSchema: `1:metadata:meta.ObjectMeta 2:spec:FlowSchemaSpec 3:status:FlowSchemaStatus`,
    FlowSchemaCondition: `1:type? 2:status? 3:lastTransitionTime?:time 4:reason? 5:message?`,
    FlowSchemaSpec: `1:priorityLevelConfiguration:PriorityLevelConfigurationReference 2:matchingPrecedence:int
      3:distinguisherMethod:FlowDistinguisherMethod 4:rules[]:PolicyRulesWithSubjects`,
    FlowSchemaStatus: `1:conditions[]:FlowSchemaCondition`,
    GroupSubject: `1:name`,
    LimitResponse: `1:type 2:queuing:QueuingConfiguration`,
    LimitedPriorityLevelConfiguration: `1:nominalConcurrencyShares:int 2:limitResponse:LimitResponse 3:lendablePercent:int
      4:borrowingLimitPercent:int`,
    NonResourcePolicyRule: `1:verbs[] 6:nonResourceURLs[]`,
    PolicyRulesWithSubjects: `1:subjects[]:Subject 2:resourceRules[]:ResourcePolicyRule
      3:nonResourceRules[]:NonResourcePolicyRule`,
    PriorityLevelConfiguration: `1:metadata:meta.ObjectMeta 2:spec:PriorityLevelConfigurationSpec
      3:status:PriorityLevelConfigurationStatus`,
    PriorityLevelConfigurationCondition: `1:type? 2:status? 3:lastTransitionTime?:time 4:reason? 5:message?`,
    PriorityLevelConfigurationReference: `1:name`,
    PriorityLevelConfigurationSpec: `1:type 2:limited:LimitedPriorityLevelConfiguration
      3:exempt:ExemptPriorityLevelConfiguration`,
    PriorityLevelConfigurationStatus: `1:conditions[]:PriorityLevelConfigurationCondition`,
    QueuingConfiguration: `1:queues:int 2:handSize:int 3:queueLengthLimit:int`,
    ResourcePolicyRule: `1:verbs[] 2:apiGroups[] 3:resources[] 4:clusterScope?:bool 5:namespaces[]`,
    ServiceAccountSubject: `1:namespace 2:name`,
    Subject: `1:kind 2:user:UserSubject 3:group:GroupSubject 4:serviceAccount:ServiceAccountSubject`,
    UserSubject: `1:name`,
  },
  'meta': {
    Condition: `1:type 2:status 3:observedGeneration?:int 4:lastTransitionTime:time 5:reason 6:message`,
    GroupResource: `1:group 2:resource`,
    GroupVersionKind: `1:group 2:version 3:kind`,
    LabelSelector: `1:matchLabels{} 2:matchExpressions[]:LabelSelectorRequirement`,
    LabelSelectorRequirement: `1:key 2:operator 3:values[]`,
    ManagedFieldsEntry: `1:manager? 2:operation? 3:apiVersion? 4:time:time 6:fieldsType? 7:fieldsV1:wrapped 8:subresource?`,
    ObjectMeta: `1:name? 2:generateName? 3:namespace? 4:selfLink? 5:uid? 6:resourceVersion? 7:generation?:int
      8:creationTimestamp?:time 9:deletionTimestamp:time 10:deletionGracePeriodSeconds:int 11:labels{} 12:annotations{}
      13:ownerReferences[]:OwnerReference 14:finalizers[] 17:managedFields[]:ManagedFieldsEntry`,
    OwnerReference: `1:kind 3:name 4:uid 5:apiVersion 6:controller:bool 7:blockOwnerDeletion:bool`,
  },
  'networking.k8s.io/v1': {
    HTTPIngressPath: `1:path? 2:backend:IngressBackend 3:pathType`,
    HTTPIngressRuleValue: `1:paths[]:HTTPIngressPath`,
    IPAddress: `1:metadata:meta.ObjectMeta 2:spec:IPAddressSpec`,
    IPAddressSpec: `1:parentRef:ParentReference`,
    IPBlock: `1:cidr 2:except[]`,
    Ingress: `1:metadata:meta.ObjectMeta 2:spec:IngressSpec 3:status:IngressStatus`,
    IngressBackend: `3:resource:v1.TypedLocalObjectReference 4:service:IngressServiceBackend`,
    IngressClass: `1:metadata:meta.ObjectMeta 2:spec:IngressClassSpec`,
    IngressClassParametersReference: `1:apiGroup 2:kind 3:name 4:scope 5:namespace`,
    IngressClassSpec: `1:controller? 2:parameters:IngressClassParametersReference`,
    IngressLoadBalancerIngress: `1:ip? 2:hostname? 4:ports[]:IngressPortStatus`,
    IngressLoadBalancerStatus: `1:ingress[]:IngressLoadBalancerIngress`,
    IngressPortStatus: `1:port:int 2:protocol 3:error`,
    IngressRule: `1:host? 2::IngressRuleValue`,
    IngressRuleValue: `1:http:HTTPIngressRuleValue`,
    IngressServiceBackend: `1:name 2:port:ServiceBackendPort`,
    IngressSpec: `1:defaultBackend:IngressBackend 2:tls[]:IngressTLS 3:rules[]:IngressRule 4:ingressClassName`,
    IngressStatus: `1:loadBalancer:IngressLoadBalancerStatus`,
    IngressTLS: `1:hosts[] 2:secretName?`,
    NetworkPolicy: `1:metadata:meta.ObjectMeta 2:spec:NetworkPolicySpec`,
    NetworkPolicyEgressRule: `1:ports[]:NetworkPolicyPort 2:to[]:NetworkPolicyPeer`,
    NetworkPolicyIngressRule: `1:ports[]:NetworkPolicyPort 2:from[]:NetworkPolicyPeer`,
    NetworkPolicyPeer: `1:podSelector:meta.LabelSelector 2:namespaceSelector:meta.LabelSelector 3:ipBlock:IPBlock`,
    NetworkPolicyPort: `1:protocol 2:port:int_or_string 3:endPort:int`,
    NetworkPolicySpec: `1:podSelector:meta.LabelSelector 2:ingress[]:NetworkPolicyIngressRule 3:egress[]:NetworkPolicyEgressRule
      4:policyTypes[]`,
    ParentReference: `1:group? 2:resource? 3:namespace? 4:name?`,
    ServiceBackendPort: `1:name? 2:number?:int`,
    ServiceCIDR: `1:metadata:meta.ObjectMeta 2:spec:ServiceCIDRSpec 3:status:ServiceCIDRStatus`,
    ServiceCIDRSpec: `1:cidrs[]`,
    ServiceCIDRStatus: `1:conditions[]:meta.Condition`,
  },
  'node.k8s.io/v1': {
    Overhead: `1:podFixed{}:wrapped`,
    RuntimeClass: `1:metadata:meta.ObjectMeta 2:handler 3:overhead:Overhead 4:scheduling:Scheduling`,
    Scheduling: `1:nodeSelector{} 2:tolerations[]:v1.Toleration`,
  },
  'policy/v1': {
    PodDisruptionBudget: `1:metadata:meta.ObjectMeta 2:spec:PodDisruptionBudgetSpec 3:status:PodDisruptionBudgetStatus`,
    PodDisruptionBudgetSpec: `1:minAvailable:int_or_string 2:selector:meta.LabelSelector 3:maxUnavailable:int_or_string
      4:unhealthyPodEvictionPolicy`,
    PodDisruptionBudgetStatus: `1:observedGeneration?:int 2:disruptedPods{}:time 3:disruptionsAllowed:int 4:currentHealthy:int
      5:desiredHealthy:int 6:expectedPods:int 7:conditions[]:meta.Condition`,
  },
  'rbac.authorization.k8s.io/v1': {
    AggregationRule: `1:clusterRoleSelectors[]:meta.LabelSelector`,
    ClusterRole: `1:metadata:meta.ObjectMeta 2:rules[]:PolicyRule 3:aggregationRule:AggregationRule`,
    ClusterRoleBinding: `1:metadata:meta.ObjectMeta 2:subjects[]:Subject 3:roleRef:RoleRef`,
    PolicyRule: `1:verbs[] 2:apiGroups[] 3:resources[] 4:resourceNames[] 5:nonResourceURLs[]`,
    Role: `1:metadata:meta.ObjectMeta 2:rules[]:PolicyRule`,
    RoleBinding: `1:metadata:meta.ObjectMeta 2:subjects[]:Subject 3:roleRef:RoleRef`,
    RoleRef: `1:apiGroup 2:kind 3:name`,
    Subject: `1:kind 2:apiGroup? 3:name 4:namespace?`,
  },
  'resource.k8s.io/v1': {
    AllocatedDeviceStatus: `1:driver 2:pool 3:device 4:conditions[]:meta.Condition 5:data:wrapped
      6:networkData:NetworkDeviceData 7:shareID`,
    AllocationResult: `1:devices:DeviceAllocationResult 3:nodeSelector:v1.NodeSelector 5:allocationTimestamp:time`,
    CELDeviceSelector: `1:expression`,
    CapacityRequestPolicy: `1:default:wrapped 3:validValues[]:wrapped 4:validRange:CapacityRequestPolicyRange`,
    CapacityRequestPolicyRange: `1:min:wrapped 2:max:wrapped 3:step:wrapped`,
    CapacityRequirements: `1:requests{}:wrapped`,
    Counter: `1:value:wrapped 2:consumptionPolicy:CapacityRequestPolicy`,
    CounterRequirement: `1:value:wrapped 2:valueFrom:CounterValueFrom`,
    CounterSet: `1:name 2:counters{}:Counter`,
    CounterSetConsumption: `1:counterSet 2:counters{}:wrapped`,
    CounterValueFrom: `1:capacityName`,
    Device: `1:name 2:attributes{}:DeviceAttribute 3:capacity{}:DeviceCapacity 4:consumesCounters[]:DeviceCounterConsumption
      5:nodeName 6:nodeSelector:v1.NodeSelector 7:allNodes:bool 8:taints[]:DeviceTaint 9:bindsToNode:bool 10:bindingConditions[]
      11:bindingFailureConditions[] 12:allowMultipleAllocations:bool 14:nodeAllocatableResources{}:NodeAllocatableResource`,
    DeviceAllocationConfiguration: `1:source 2:requests[] 3::DeviceConfiguration`,
    DeviceAllocationResult: `1:results[]:DeviceRequestAllocationResult 2:config[]:DeviceAllocationConfiguration`,
    DeviceAttribute: `2:int:int 3:bool:bool 4:string 5:version 6:ints[]:int 7:bools[]:bool 8:strings[] 9:versions[]`,
    DeviceCapacity: `1:value:wrapped 2:requestPolicy:CapacityRequestPolicy`,
    DeviceClaim: `1:requests[]:DeviceRequest 2:constraints[]:DeviceConstraint 3:config[]:DeviceClaimConfiguration`,
    DeviceClaimConfiguration: `1:requests[] 2::DeviceConfiguration`,
    DeviceClass: `1:metadata:meta.ObjectMeta 2:spec:DeviceClassSpec`,
    DeviceClassConfiguration: `1::DeviceConfiguration`,
    DeviceClassSpec: `1:selectors[]:DeviceSelector 2:config[]:DeviceClassConfiguration 4:extendedResourceName
      5:extendedResourceRequest:ExtendedResourceRequest`,
    DeviceConfiguration: `1:opaque:OpaqueDeviceConfiguration`,
    DeviceConstraint: `1:requests[] 2:matchAttribute 3:distinctAttribute`,
    DeviceCounterConsumption: `1:counterSet 2:counters{}:CounterRequirement 3:compatibilityGroups[]`,
    DeviceDerivedAttribute: `1:name 2:expression`,
    DeviceRequest: `1:name 2:exactly:ExactDeviceRequest 3:firstAvailable[]:DeviceSubRequest`,
    DeviceRequestAllocationResult: `1:request 2:driver 3:pool 4:device 5:adminAccess:bool 6:tolerations[]:DeviceToleration
      7:bindingConditions[] 8:bindingFailureConditions[] 9:shareID 10:consumedCapacity{}:wrapped 11:skipNodeOperations[]
      12:consumedCounters[]:CounterSetConsumption`,
    DeviceSelector: `1:cel:CELDeviceSelector`,
    DeviceSubRequest: `1:name 2:deviceClassName 3:selectors[]:DeviceSelector 4:allocationMode? 5:count?:int
      6:tolerations[]:DeviceToleration 7:capacity:CapacityRequirements 8:derivedAttributes[]:DeviceDerivedAttribute`,
    DeviceTaint: `1:key 2:value? 3:effect 4:timeAdded:time`,
    DeviceTaintRule: `1:metadata:meta.ObjectMeta 2:spec:DeviceTaintRuleSpec 3:status:DeviceTaintRuleStatus`,
    DeviceTaintRuleSpec: `1:deviceSelector:DeviceTaintSelector 2:taint:DeviceTaint`,
    DeviceTaintRuleStatus: `1:conditions[]:meta.Condition`,
    DeviceTaintSelector: `2:driver 3:pool 4:device 6:all:bool`,
    DeviceToleration: `1:key? 2:operator? 3:value? 4:effect? 5:tolerationSeconds:int`,
    ExactDeviceRequest: `1:deviceClassName 2:selectors[]:DeviceSelector 3:allocationMode? 4:count?:int 5:adminAccess:bool
      6:tolerations[]:DeviceToleration 7:capacity:CapacityRequirements 8:derivedAttributes[]:DeviceDerivedAttribute`,
    ExtendedResourceRequest: `1:capacity:CapacityRequirements`,
    NetworkDeviceData: `1:interfaceName? 2:ips[] 3:hardwareAddress?`,
    NodeAllocatableMapping: `1:capacityKey 2:capacityMultiplier:wrapped 3:deviceMultiplier:wrapped`,
    NodeAllocatableOverhead: `1:perPod:wrapped 2:perContainer:wrapped`,
    NodeAllocatableResource: `3:mapping:NodeAllocatableMapping 4:overhead:NodeAllocatableOverhead`,
    OpaqueDeviceConfiguration: `1:driver 2:parameters:wrapped`,
    ResourceClaim: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimSpec 3:status:ResourceClaimStatus`,
    ResourceClaimConsumerReference: `1:apiGroup? 3:resource 4:name 5:uid`,
    ResourceClaimSpec: `1:devices:DeviceClaim`,
    ResourceClaimStatus: `1:allocation:AllocationResult 2:reservedFor[]:ResourceClaimConsumerReference
      4:devices[]:AllocatedDeviceStatus`,
    ResourceClaimTemplate: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimTemplateSpec`,
    ResourceClaimTemplateSpec: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimSpec`,
    ResourcePool: `1:name 2:generation:int 3:resourceSliceCount:int`,
    ResourceSlice: `1:metadata:meta.ObjectMeta 2:spec:ResourceSliceSpec`,
    ResourceSliceSpec: `1:driver 2:pool:ResourcePool 3:nodeName 4:nodeSelector:v1.NodeSelector 5:allNodes:bool
      6:devices[]:Device 7:perDeviceNodeSelection:bool 8:sharedCounters[]:CounterSet 9:partitionTypeAttribute
      10:skipNodeOperations[]`,
  },
  'resource.k8s.io/v1beta2': {
    AllocatedDeviceStatus: `1:driver 2:pool 3:device 4:conditions[]:meta.Condition 5:data:wrapped
      6:networkData:NetworkDeviceData 7:shareID`,
    AllocationResult: `1:devices:DeviceAllocationResult 3:nodeSelector:v1.NodeSelector 5:allocationTimestamp:time`,
    CELDeviceSelector: `1:expression`,
    CapacityRequestPolicy: `1:default:wrapped 3:validValues[]:wrapped 4:validRange:CapacityRequestPolicyRange`,
    CapacityRequestPolicyRange: `1:min:wrapped 2:max:wrapped 3:step:wrapped`,
    CapacityRequirements: `1:requests{}:wrapped`,
    Counter: `1:value:wrapped 2:consumptionPolicy:CapacityRequestPolicy`,
    CounterRequirement: `1:value:wrapped 2:valueFrom:CounterValueFrom`,
    CounterSet: `1:name 2:counters{}:Counter`,
    CounterSetConsumption: `1:counterSet 2:counters{}:wrapped`,
    CounterValueFrom: `1:capacityName`,
    Device: `1:name 2:attributes{}:DeviceAttribute 3:capacity{}:DeviceCapacity 4:consumesCounters[]:DeviceCounterConsumption
      5:nodeName 6:nodeSelector:v1.NodeSelector 7:allNodes:bool 8:taints[]:DeviceTaint 9:bindsToNode:bool 10:bindingConditions[]
      11:bindingFailureConditions[] 12:allowMultipleAllocations:bool 14:nodeAllocatableResources{}:NodeAllocatableResource`,
    DeviceAllocationConfiguration: `1:source 2:requests[] 3::DeviceConfiguration`,
    DeviceAllocationResult: `1:results[]:DeviceRequestAllocationResult 2:config[]:DeviceAllocationConfiguration`,
    DeviceAttribute: `2:int:int 3:bool:bool 4:string 5:version 6:ints[]:int 7:bools[]:bool 8:strings[] 9:versions[]`,
    DeviceCapacity: `1:value:wrapped 2:requestPolicy:CapacityRequestPolicy`,
    DeviceClaim: `1:requests[]:DeviceRequest 2:constraints[]:DeviceConstraint 3:config[]:DeviceClaimConfiguration`,
    DeviceClaimConfiguration: `1:requests[] 2::DeviceConfiguration`,
    DeviceClass: `1:metadata:meta.ObjectMeta 2:spec:DeviceClassSpec`,
    DeviceClassConfiguration: `1::DeviceConfiguration`,
    DeviceClassSpec: `1:selectors[]:DeviceSelector 2:config[]:DeviceClassConfiguration 4:extendedResourceName
      5:extendedResourceRequest:ExtendedResourceRequest`,
    DeviceConfiguration: `1:opaque:OpaqueDeviceConfiguration`,
    DeviceConstraint: `1:requests[] 2:matchAttribute 3:distinctAttribute`,
    DeviceCounterConsumption: `1:counterSet 2:counters{}:CounterRequirement 3:compatibilityGroups[]`,
    DeviceDerivedAttribute: `1:name 2:expression`,
    DeviceRequest: `1:name 2:exactly:ExactDeviceRequest 3:firstAvailable[]:DeviceSubRequest`,
    DeviceRequestAllocationResult: `1:request 2:driver 3:pool 4:device 5:adminAccess:bool 6:tolerations[]:DeviceToleration
      7:bindingConditions[] 8:bindingFailureConditions[] 9:shareID 10:consumedCapacity{}:wrapped 11:skipNodeOperations[]
      12:consumedCounters[]:CounterSetConsumption`,
    DeviceSelector: `1:cel:CELDeviceSelector`,
    DeviceSubRequest: `1:name 2:deviceClassName 3:selectors[]:DeviceSelector 4:allocationMode? 5:count?:int
      6:tolerations[]:DeviceToleration 7:capacity:CapacityRequirements 8:derivedAttributes[]:DeviceDerivedAttribute`,
    DeviceTaint: `1:key 2:value? 3:effect 4:timeAdded:time`,
    DeviceTaintRule: `1:metadata:meta.ObjectMeta 2:spec:DeviceTaintRuleSpec 3:status:DeviceTaintRuleStatus`,
    DeviceTaintRuleSpec: `1:deviceSelector:DeviceTaintSelector 2:taint:DeviceTaint`,
    DeviceTaintRuleStatus: `1:conditions[]:meta.Condition`,
    DeviceTaintSelector: `2:driver 3:pool 4:device 6:all:bool`,
    DeviceToleration: `1:key? 2:operator? 3:value? 4:effect? 5:tolerationSeconds:int`,
    ExactDeviceRequest: `1:deviceClassName 2:selectors[]:DeviceSelector 3:allocationMode? 4:count?:int 5:adminAccess:bool
      6:tolerations[]:DeviceToleration 7:capacity:CapacityRequirements 8:derivedAttributes[]:DeviceDerivedAttribute`,
    ExtendedResourceRequest: `1:capacity:CapacityRequirements`,
    NetworkDeviceData: `1:interfaceName? 2:ips[] 3:hardwareAddress?`,
    NodeAllocatableMapping: `1:capacityKey 2:capacityMultiplier:wrapped 3:deviceMultiplier:wrapped`,
    NodeAllocatableOverhead: `1:perPod:wrapped 2:perContainer:wrapped`,
    NodeAllocatableResource: `3:mapping:NodeAllocatableMapping 4:overhead:NodeAllocatableOverhead`,
    OpaqueDeviceConfiguration: `1:driver 2:parameters:wrapped`,
    ResourceClaim: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimSpec 3:status:ResourceClaimStatus`,
    ResourceClaimConsumerReference: `1:apiGroup? 3:resource 4:name 5:uid`,
    ResourceClaimSpec: `1:devices:DeviceClaim`,
    ResourceClaimStatus: `1:allocation:AllocationResult 2:reservedFor[]:ResourceClaimConsumerReference
      4:devices[]:AllocatedDeviceStatus`,
    ResourceClaimTemplate: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimTemplateSpec`,
    ResourceClaimTemplateSpec: `1:metadata:meta.ObjectMeta 2:spec:ResourceClaimSpec`,
    ResourcePool: `1:name 2:generation:int 3:resourceSliceCount:int`,
    ResourceSlice: `1:metadata:meta.ObjectMeta 2:spec:ResourceSliceSpec`,
    ResourceSliceSpec: `1:driver 2:pool:ResourcePool 3:nodeName 4:nodeSelector:v1.NodeSelector 5:allNodes:bool
      6:devices[]:Device 7:perDeviceNodeSelection:bool 8:sharedCounters[]:CounterSet 9:partitionTypeAttribute
      10:skipNodeOperations[]`,
  },
  'scheduling.k8s.io/v1': {
    PriorityClass: `1:metadata:meta.ObjectMeta 2:value:int 3:globalDefault?:bool 4:description? 5:preemptionPolicy`,
    WorkloadPodGroupAllDisruptionMode: ``,
    WorkloadPodGroupBasicSchedulingPolicy: ``,
    WorkloadPodGroupDisruptionMode: `1:single:WorkloadPodGroupSingleDisruptionMode 2:all:WorkloadPodGroupAllDisruptionMode`,
    WorkloadPodGroupGangSchedulingPolicy: `1:minCount:int`,
    WorkloadPodGroupResourceClaim: `1:name 2:resourceClaimName 3:resourceClaimTemplateName`,
    WorkloadPodGroupSchedulingConstraints: `1:topology[]:WorkloadTopologyConstraint`,
    WorkloadPodGroupSchedulingPolicy: `1:basic:WorkloadPodGroupBasicSchedulingPolicy
      2:gang:WorkloadPodGroupGangSchedulingPolicy`,
    WorkloadPodGroupSingleDisruptionMode: ``,
    WorkloadTopologyConstraint: `1:key`,
  },
  'storage.k8s.io/v1': {
    CSIDriver: `1:metadata:meta.ObjectMeta 2:spec:CSIDriverSpec`,
    CSIDriverSpec: `1:attachRequired:bool 2:podInfoOnMount:bool 3:volumeLifecycleModes[] 4:storageCapacity:bool 5:fsGroupPolicy
      6:tokenRequests[]:TokenRequest 7:requiresRepublish:bool 8:seLinuxMount:bool 9:nodeAllocatableUpdatePeriodSeconds:int
      10:serviceAccountTokenInSecrets:bool 11:preventPodSchedulingIfMissing:bool`,
    CSINode: `1:metadata:meta.ObjectMeta 2:spec:CSINodeSpec 3:status:CSINodeStatus`,
    CSINodeDriver: `1:name 2:nodeID 3:topologyKeys[] 4:allocatable:VolumeNodeResources`,
    CSINodeDriverRegistration: `1:name 2:nodeID`,
    CSINodeSpec: `1:drivers[]:CSINodeDriver 2:driverRegistrations[]:CSINodeDriverRegistration`,
    CSINodeStatus: `1:storageHealth[]:StorageHealth`,
    CSIStorageCapacity: `1:metadata:meta.ObjectMeta 2:nodeTopology:meta.LabelSelector 3:storageClassName 4:capacity:wrapped
      5:maximumVolumeSize:wrapped`,
    StorageClass: `1:metadata:meta.ObjectMeta 2:provisioner 3:parameters{} 4:reclaimPolicy 5:mountOptions[]
      6:allowVolumeExpansion:bool 7:volumeBindingMode 8:allowedTopologies[]:v1.TopologySelectorTerm`,
    StorageHealth: `1:name 2:healthConditions[]:StorageHealthCondition`,
    StorageHealthCondition: `1:status 2:reason 3:message? 4:accessMode 5:volumeMode 6:lastTransitionTime?:time`,
    TokenRequest: `1:audience 2:expirationSeconds:int`,
    VolumeAttachment: `1:metadata:meta.ObjectMeta 2:spec:VolumeAttachmentSpec 3:status:VolumeAttachmentStatus`,
    VolumeAttachmentSource: `1:persistentVolumeName 2:inlineVolumeSpec:v1.PersistentVolumeSpec`,
    VolumeAttachmentSpec: `1:attacher 2:source:VolumeAttachmentSource 3:nodeName`,
    VolumeAttachmentStatus: `1:attached:bool 2:attachmentMetadata{} 3:attachError:VolumeError 4:detachError:VolumeError`,
    VolumeAttributesClass: `1:metadata:meta.ObjectMeta 2:driverName 3:parameters{}`,
    VolumeError: `1:time?:time 2:message? 3:errorCode:int`,
    VolumeNodeResources: `1:count:int`,
  },
  'storage.k8s.io/v1beta1': {
    CSIDriver: `1:metadata:meta.ObjectMeta 2:spec:CSIDriverSpec`,
    CSIDriverSpec: `1:attachRequired:bool 2:podInfoOnMount:bool 3:volumeLifecycleModes[] 4:storageCapacity:bool 5:fsGroupPolicy
      6:tokenRequests[]:TokenRequest 7:requiresRepublish:bool 8:seLinuxMount:bool 9:nodeAllocatableUpdatePeriodSeconds:int
      10:serviceAccountTokenInSecrets:bool 11:preventPodSchedulingIfMissing:bool`,
    CSINode: `1:metadata:meta.ObjectMeta 2:spec:CSINodeSpec 3:status:CSINodeStatus`,
    CSINodeDriver: `1:name 2:nodeID 3:topologyKeys[] 4:allocatable:VolumeNodeResources`,
    CSINodeDriverRegistration: `1:name 2:nodeID`,
    CSINodeSpec: `1:drivers[]:CSINodeDriver 2:driverRegistrations[]:CSINodeDriverRegistration`,
    CSINodeStatus: `1:storageHealth[]:StorageHealth`,
    CSIStorageCapacity: `1:metadata:meta.ObjectMeta 2:nodeTopology:meta.LabelSelector 3:storageClassName 4:capacity:wrapped
      5:maximumVolumeSize:wrapped`,
    StorageClass: `1:metadata:meta.ObjectMeta 2:provisioner 3:parameters{} 4:reclaimPolicy 5:mountOptions[]
      6:allowVolumeExpansion:bool 7:volumeBindingMode 8:allowedTopologies[]:v1.TopologySelectorTerm`,
    StorageHealth: `1:name 2:healthConditions[]:StorageHealthCondition`,
    StorageHealthCondition: `1:status 2:reason 3:message? 4:accessMode 5:volumeMode 6:lastTransitionTime?:time`,
    TokenRequest: `1:audience 2:expirationSeconds:int`,
    VolumeAttachment: `1:metadata:meta.ObjectMeta 2:spec:VolumeAttachmentSpec 3:status:VolumeAttachmentStatus`,
    VolumeAttachmentSource: `1:persistentVolumeName 2:inlineVolumeSpec:v1.PersistentVolumeSpec`,
    VolumeAttachmentSpec: `1:attacher 2:source:VolumeAttachmentSource 3:nodeName`,
    VolumeAttachmentStatus: `1:attached:bool 2:attachmentMetadata{} 3:attachError:VolumeError 4:detachError:VolumeError`,
    VolumeAttributesClass: `1:metadata:meta.ObjectMeta 2:driverName 3:parameters{}`,
    VolumeError: `1:time?:time 2:message? 3:errorCode:int`,
    VolumeNodeResources: `1:count:int`,
  },
  'storagemigration.k8s.io/v1': {
    StorageVersionMigration: `1:metadata:meta.ObjectMeta 2:spec:StorageVersionMigrationSpec
      3:status:StorageVersionMigrationStatus`,
    StorageVersionMigrationSpec: `1:resource:meta.GroupResource`,
    StorageVersionMigrationStatus: `1:conditions[]:meta.Condition 2:resourceVersion?`,
  },
  'storagemigration.k8s.io/v1beta1': {
    StorageVersionMigration: `1:metadata:meta.ObjectMeta 2:spec:StorageVersionMigrationSpec
      3:status:StorageVersionMigrationStatus`,
    StorageVersionMigrationSpec: `1:resource:meta.GroupResource`,
    StorageVersionMigrationStatus: `1:conditions[]:meta.Condition 2:resourceVersion?`,
  },
  'v1': {
    AWSElasticBlockStoreVolumeSource: `1:volumeID 2:fsType? 3:partition?:int 4:readOnly?:bool`,
    Affinity: `1:nodeAffinity:NodeAffinity 2:podAffinity:PodAffinity 3:podAntiAffinity:PodAntiAffinity`,
    AppArmorProfile: `1:type 2:localhostProfile`,
    AttachedVolume: `1:name 2:devicePath`,
    AzureDiskVolumeSource: `1:diskName 2:diskURI 3:cachingMode 4:fsType 5:readOnly:bool 6:kind`,
    AzureFilePersistentVolumeSource: `1:secretName 2:shareName 3:readOnly?:bool 4:secretNamespace`,
    AzureFileVolumeSource: `1:secretName 2:shareName 3:readOnly?:bool`,
    CSIPersistentVolumeSource: `1:driver 2:volumeHandle 3:readOnly?:bool 4:fsType? 5:volumeAttributes{}
      6:controllerPublishSecretRef:SecretReference 7:nodeStageSecretRef:SecretReference 8:nodePublishSecretRef:SecretReference
      9:controllerExpandSecretRef:SecretReference 10:nodeExpandSecretRef:SecretReference`,
    CSIVolumeSource: `1:driver 2:readOnly:bool 3:fsType 4:volumeAttributes{} 5:nodePublishSecretRef:LocalObjectReference`,
    Capabilities: `1:add[] 2:drop[]`,
    CephFSPersistentVolumeSource: `1:monitors[] 2:path? 3:user? 4:secretFile? 5:secretRef:SecretReference 6:readOnly?:bool`,
    CephFSVolumeSource: `1:monitors[] 2:path? 3:user? 4:secretFile? 5:secretRef:LocalObjectReference 6:readOnly?:bool`,
    CgroupOptions: `1:mountMode`,
    CinderPersistentVolumeSource: `1:volumeID 2:fsType? 3:readOnly?:bool 4:secretRef:SecretReference`,
    CinderVolumeSource: `1:volumeID 2:fsType? 3:readOnly?:bool 4:secretRef:LocalObjectReference`,
    ClientIPConfig: `1:timeoutSeconds:int`,
    ClusterTrustBundleProjection: `1:name 2:signerName 3:labelSelector:meta.LabelSelector 4:path 5:optional:bool 6:user:int`,
    ComponentCondition: `1:type 2:status 3:message? 4:error?`,
    ComponentStatus: `1:metadata:meta.ObjectMeta 2:conditions[]:ComponentCondition`,
    ConfigMap: `1:metadata:meta.ObjectMeta 2:data{} 3:binaryData{} 4:immutable:bool`,
    ConfigMapEnvSource: `1::LocalObjectReference 2:optional:bool`,
    ConfigMapKeySelector: `1::LocalObjectReference 2:key 3:optional:bool`,
    ConfigMapNodeConfigSource: `1:namespace 2:name 3:uid? 4:resourceVersion? 5:kubeletConfigKey`,
    ConfigMapProjection: `1::LocalObjectReference 2:items[]:KeyToPath 4:optional:bool`,
    ConfigMapVolumeSource: `1::LocalObjectReference 2:items[]:KeyToPath 3:defaultMode:int 4:optional:bool 5:defaultUser:int`,
    Container: `1:name 2:image? 3:command[] 4:args[] 5:workingDir? 6:ports[]:ContainerPort 7:env[]:EnvVar
      8:resources:ResourceRequirements 9:volumeMounts[]:VolumeMount 10:livenessProbe:Probe 11:readinessProbe:Probe
      12:lifecycle:Lifecycle 13:terminationMessagePath? 14:imagePullPolicy? 15:securityContext:SecurityContext 16:stdin?:bool
      17:stdinOnce?:bool 18:tty?:bool 19:envFrom[]:EnvFromSource 20:terminationMessagePolicy? 21:volumeDevices[]:VolumeDevice
      22:startupProbe:Probe 23:resizePolicy[]:ContainerResizePolicy 24:restartPolicy
      25:restartPolicyRules[]:ContainerRestartRule 26:hostCgroupNamespace:bool`,
    ContainerExtendedResourceRequest: `1:containerName 2:resourceName 3:requestName`,
    ContainerImage: `1:names[] 2:sizeBytes?:int`,
    ContainerPort: `1:name? 2:hostPort?:int 3:containerPort:int 4:protocol? 5:hostIP?`,
    ContainerResizePolicy: `1:resourceName 2:restartPolicy`,
    ContainerRestartRule: `1:action? 2:exitCodes:ContainerRestartRuleOnExitCodes`,
    ContainerRestartRuleOnExitCodes: `1:operator? 2:values[]:int`,
    ContainerState: `1:waiting:ContainerStateWaiting 2:running:ContainerStateRunning 3:terminated:ContainerStateTerminated`,
    ContainerStateRunning: `1:startedAt?:time`,
    ContainerStateTerminated: `1:exitCode:int 2:signal?:int 3:reason? 4:message? 5:startedAt?:time 6:finishedAt?:time
      7:containerID?`,
    ContainerStateWaiting: `1:reason? 2:message?`,
    ContainerStatus: `1:name 2:state:ContainerState 3:lastState:ContainerState 4:ready:bool 5:restartCount:int 6:image 7:imageID
      8:containerID? 9:started:bool 10:allocatedResources{}:wrapped 11:resources:ResourceRequirements
      12:volumeMounts[]:VolumeMountStatus 13:user:ContainerUser 14:allocatedResourcesStatus[]:ResourceStatus 15:stopSignal`,
    ContainerUser: `1:linux:LinuxContainerUser`,
    DaemonEndpoint: `1:Port:int`,
    DownwardAPIProjection: `1:items[]:DownwardAPIVolumeFile`,
    DownwardAPIVolumeFile: `1:path 2:fieldRef:ObjectFieldSelector 3:resourceFieldRef:ResourceFieldSelector 4:mode:int
      5:user:int`,
    DownwardAPIVolumeSource: `1:items[]:DownwardAPIVolumeFile 2:defaultMode:int 3:defaultUser:int`,
    EmptyDirVolumeSource: `1:medium? 2:sizeLimit:wrapped 3:mode:int`,
    EndpointAddress: `1:ip 2:targetRef:ObjectReference 3:hostname? 4:nodeName`,
    EndpointPort: `1:name? 2:port:int 3:protocol? 4:appProtocol`,
    EndpointSubset: `1:addresses[]:EndpointAddress 2:notReadyAddresses[]:EndpointAddress 3:ports[]:EndpointPort`,
    Endpoints: `1:metadata:meta.ObjectMeta 2:subsets[]:EndpointSubset`,
    EnvFromSource: `1:prefix? 2:configMapRef:ConfigMapEnvSource 3:secretRef:SecretEnvSource`,
    EnvVar: `1:name 2:value? 3:valueFrom:EnvVarSource`,
    EnvVarSource: `1:fieldRef:ObjectFieldSelector 2:resourceFieldRef:ResourceFieldSelector
      3:configMapKeyRef:ConfigMapKeySelector 4:secretKeyRef:SecretKeySelector 5:fileKeyRef:FileKeySelector`,
    EphemeralContainer: `1::EphemeralContainerCommon 2:targetContainerName?`,
    EphemeralContainerCommon: `1:name 2:image? 3:command[] 4:args[] 5:workingDir? 6:ports[]:ContainerPort 7:env[]:EnvVar
      8:resources:ResourceRequirements 9:volumeMounts[]:VolumeMount 10:livenessProbe:Probe 11:readinessProbe:Probe
      12:lifecycle:Lifecycle 13:terminationMessagePath? 14:imagePullPolicy? 15:securityContext:SecurityContext 16:stdin?:bool
      17:stdinOnce?:bool 18:tty?:bool 19:envFrom[]:EnvFromSource 20:terminationMessagePolicy? 21:volumeDevices[]:VolumeDevice
      22:startupProbe:Probe 23:resizePolicy[]:ContainerResizePolicy 24:restartPolicy
      25:restartPolicyRules[]:ContainerRestartRule 26:hostCgroupNamespace:bool`,
    EphemeralVolumeSource: `1:volumeClaimTemplate:PersistentVolumeClaimTemplate`,
    Event: `1:metadata:meta.ObjectMeta 2:involvedObject:ObjectReference 3:reason? 4:message? 5:source:EventSource
      6:firstTimestamp?:time 7:lastTimestamp?:time 8:count?:int 9:type? 10:eventTime?:microtime 11:series:EventSeries 12:action?
      13:related:ObjectReference 14:reportingComponent 15:reportingInstance`,
    EventSeries: `1:count?:int 2:lastObservedTime?:microtime`,
    EventSource: `1:component? 2:host?`,
    EvictionResponder: `1:name 2:priority:int`,
    ExecAction: `1:command[]`,
    ExtraNodeAllocatableResource: `1:containerName 2:requests{}:wrapped 3:limits{}:wrapped`,
    FCVolumeSource: `1:targetWWNs[] 2:lun:int 3:fsType? 4:readOnly?:bool 5:wwids[]`,
    FileKeySelector: `1:volumeName 2:path 3:key 4:optional:bool`,
    FlexPersistentVolumeSource: `1:driver 2:fsType? 3:secretRef:SecretReference 4:readOnly?:bool 5:options{}`,
    FlexVolumeSource: `1:driver 2:fsType? 3:secretRef:LocalObjectReference 4:readOnly?:bool 5:options{}`,
    FlockerVolumeSource: `1:datasetName? 2:datasetUUID?`,
    GCEPersistentDiskVolumeSource: `1:pdName 2:fsType? 3:partition?:int 4:readOnly?:bool`,
    GRPCAction: `1:port:int 2:service 3:mode`,
    GitRepoVolumeSource: `1:repository 2:revision? 3:directory?`,
    GlusterfsPersistentVolumeSource: `1:endpoints 2:path 3:readOnly?:bool 4:endpointsNamespace`,
    GlusterfsVolumeSource: `1:endpoints 2:path 3:readOnly?:bool`,
    HTTPGetAction: `1:path? 2:port:int_or_string 3:host? 4:scheme? 5:httpHeaders[]:HTTPHeader 6:protocol`,
    HTTPHeader: `1:name 2:value`,
    HostAlias: `1:ip 2:hostnames[]`,
    HostIP: `1:ip`,
    HostPathVolumeSource: `1:path 2:type`,
    ISCSIPersistentVolumeSource: `1:targetPortal 2:iqn 3:lun:int 4:iscsiInterface? 5:fsType? 6:readOnly?:bool 7:portals[]
      8:chapAuthDiscovery?:bool 10:secretRef:SecretReference 11:chapAuthSession?:bool 12:initiatorName`,
    ISCSIVolumeSource: `1:targetPortal 2:iqn 3:lun:int 4:iscsiInterface? 5:fsType? 6:readOnly?:bool 7:portals[]
      8:chapAuthDiscovery?:bool 10:secretRef:LocalObjectReference 11:chapAuthSession?:bool 12:initiatorName`,
    ImageVolumeSource: `1:reference? 2:pullPolicy?`,
    ImageVolumeStatus: `1:imageRef?`,
    KeyToPath: `1:key 2:path 3:mode:int 4:user:int`,
    Lifecycle: `1:postStart:LifecycleHandler 2:preStop:LifecycleHandler 3:stopSignal`,
    LifecycleHandler: `1:exec:ExecAction 2:httpGet:HTTPGetAction 3:tcpSocket:TCPSocketAction 4:sleep:SleepAction`,
    LimitRange: `1:metadata:meta.ObjectMeta 2:spec:LimitRangeSpec`,
    LimitRangeItem: `1:type 2:max{}:wrapped 3:min{}:wrapped 4:default{}:wrapped 5:defaultRequest{}:wrapped
      6:maxLimitRequestRatio{}:wrapped`,
    LimitRangeSpec: `1:limits[]:LimitRangeItem`,
    LinuxContainerUser: `1:uid:int 2:gid:int 3:supplementalGroups[]:int`,
    LoadBalancerIngress: `1:ip? 2:hostname? 3:ipMode 4:ports[]:PortStatus`,
    LoadBalancerStatus: `1:ingress[]:LoadBalancerIngress`,
    LocalObjectReference: `1:name?`,
    LocalVolumeSource: `1:path 2:fsType`,
    ModifyVolumeStatus: `1:targetVolumeAttributesClassName? 2:status`,
    NFSVolumeSource: `1:server 2:path 3:readOnly?:bool`,
    Namespace: `1:metadata:meta.ObjectMeta 2:spec:NamespaceSpec 3:status:NamespaceStatus`,
    NamespaceCondition: `1:type 2:status 4:lastTransitionTime?:time 5:reason? 6:message?`,
    NamespaceSpec: `1:finalizers[]`,
    NamespaceStatus: `1:phase? 2:conditions[]:NamespaceCondition`,
    Node: `1:metadata:meta.ObjectMeta 2:spec:NodeSpec 3:status:NodeStatus`,
    NodeAddress: `1:type 2:address`,
    NodeAffinity: `1:requiredDuringSchedulingIgnoredDuringExecution:NodeSelector
      2:preferredDuringSchedulingIgnoredDuringExecution[]:PreferredSchedulingTerm`,
    NodeCondition: `1:type 2:status 3:lastHeartbeatTime?:time 4:lastTransitionTime?:time 5:reason? 6:message?`,
    NodeConfigSource: `2:configMap:ConfigMapNodeConfigSource`,
    NodeConfigStatus: `1:assigned:NodeConfigSource 2:active:NodeConfigSource 3:lastKnownGood:NodeConfigSource 4:error?`,
    NodeDaemonEndpoints: `1:kubeletEndpoint:DaemonEndpoint`,
    NodeFeatures: `1:supplementalGroupsPolicy:bool`,
    NodePodPreemptionPolicy: `1:disableResizePreemption[]`,
    NodeRuntimeHandler: `1:name 2:features:NodeRuntimeHandlerFeatures`,
    NodeRuntimeHandlerFeatures: `1:recursiveReadOnlyMounts:bool 2:userNamespaces:bool 3:cgroupNamespaces:bool`,
    NodeSelector: `1:nodeSelectorTerms[]:NodeSelectorTerm`,
    NodeSelectorRequirement: `1:key 2:operator 3:values[]`,
    NodeSelectorTerm: `1:matchExpressions[]:NodeSelectorRequirement 2:matchFields[]:NodeSelectorRequirement`,
    NodeSpec: `1:podCIDR? 2:externalID? 3:providerID? 4:unschedulable?:bool 5:taints[]:Taint 6:configSource:NodeConfigSource
      7:podCIDRs[] 8:podPreemptionPolicy:NodePodPreemptionPolicy`,
    NodeStatus: `1:capacity{}:wrapped 2:allocatable{}:wrapped 3:phase? 4:conditions[]:NodeCondition 5:addresses[]:NodeAddress
      6:daemonEndpoints:NodeDaemonEndpoints 7:nodeInfo:NodeSystemInfo 8:images[]:ContainerImage 9:volumesInUse[]
      10:volumesAttached[]:AttachedVolume 11:config:NodeConfigStatus 12:runtimeHandlers[]:NodeRuntimeHandler
      13:features:NodeFeatures 14:declaredFeatures[]`,
    NodeSwapStatus: `1:capacity:int`,
    NodeSystemInfo: `1:machineID 2:systemUUID 3:bootID 4:kernelVersion 5:osImage 6:containerRuntimeVersion 7:kubeletVersion
      8:kubeProxyVersion 9:operatingSystem 10:architecture 11:swap:NodeSwapStatus 12:runningInUserNamespace:bool`,
    ObjectFieldSelector: `1:apiVersion? 2:fieldPath`,
    ObjectReference: `1:kind? 2:namespace? 3:name? 4:uid? 5:apiVersion? 6:resourceVersion? 7:fieldPath?`,
    PersistentVolume: `1:metadata:meta.ObjectMeta 2:spec:PersistentVolumeSpec 3:status:PersistentVolumeStatus`,
    PersistentVolumeClaim: `1:metadata:meta.ObjectMeta 2:spec:PersistentVolumeClaimSpec 3:status:PersistentVolumeClaimStatus`,
    PersistentVolumeClaimCondition: `1:type 2:status 3:lastProbeTime?:time 4:lastTransitionTime?:time 5:reason? 6:message?`,
    PersistentVolumeClaimSpec: `1:accessModes[] 2:resources:VolumeResourceRequirements 3:volumeName?
      4:selector:meta.LabelSelector 5:storageClassName 6:volumeMode 7:dataSource:TypedLocalObjectReference
      8:dataSourceRef:TypedObjectReference 9:volumeAttributesClassName`,
    PersistentVolumeClaimStatus: `1:phase? 2:accessModes[] 3:capacity{}:wrapped 4:conditions[]:PersistentVolumeClaimCondition
      5:allocatedResources{}:wrapped 7:allocatedResourceStatuses{} 8:currentVolumeAttributesClassName
      9:modifyVolumeStatus:ModifyVolumeStatus 10:healthStatus:VolumeHealthStatus`,
    PersistentVolumeClaimTemplate: `1:metadata:meta.ObjectMeta 2:spec:PersistentVolumeClaimSpec`,
    PersistentVolumeClaimVolumeSource: `1:claimName 2:readOnly?:bool`,
    PersistentVolumeSource: `1:gcePersistentDisk:GCEPersistentDiskVolumeSource
      2:awsElasticBlockStore:AWSElasticBlockStoreVolumeSource 3:hostPath:HostPathVolumeSource
      4:glusterfs:GlusterfsPersistentVolumeSource 5:nfs:NFSVolumeSource 6:rbd:RBDPersistentVolumeSource
      7:iscsi:ISCSIPersistentVolumeSource 8:cinder:CinderPersistentVolumeSource 9:cephfs:CephFSPersistentVolumeSource
      10:fc:FCVolumeSource 11:flocker:FlockerVolumeSource 12:flexVolume:FlexPersistentVolumeSource
      13:azureFile:AzureFilePersistentVolumeSource 14:vsphereVolume:VsphereVirtualDiskVolumeSource
      15:quobyte:QuobyteVolumeSource 16:azureDisk:AzureDiskVolumeSource 17:photonPersistentDisk:PhotonPersistentDiskVolumeSource
      18:portworxVolume:PortworxVolumeSource 19:scaleIO:ScaleIOPersistentVolumeSource 20:local:LocalVolumeSource
      21:storageos:StorageOSPersistentVolumeSource 22:csi:CSIPersistentVolumeSource`,
    PersistentVolumeSpec: `1:capacity{}:wrapped 2::PersistentVolumeSource 3:accessModes[] 4:claimRef:ObjectReference
      5:persistentVolumeReclaimPolicy? 6:storageClassName? 7:mountOptions[] 8:volumeMode 9:nodeAffinity:VolumeNodeAffinity
      10:volumeAttributesClassName`,
    PersistentVolumeStatus: `1:phase? 2:message? 3:reason? 4:lastPhaseTransitionTime:time`,
    PhotonPersistentDiskVolumeSource: `1:pdID 2:fsType?`,
    Pod: `1:metadata:meta.ObjectMeta 2:spec:PodSpec 3:status:PodStatus`,
    PodAffinity: `1:requiredDuringSchedulingIgnoredDuringExecution[]:PodAffinityTerm
      2:preferredDuringSchedulingIgnoredDuringExecution[]:WeightedPodAffinityTerm`,
    PodAffinityTerm: `1:labelSelector:meta.LabelSelector 2:namespaces[] 3:topologyKey 4:namespaceSelector:meta.LabelSelector
      5:matchLabelKeys[] 6:mismatchLabelKeys[]`,
    PodAntiAffinity: `1:requiredDuringSchedulingIgnoredDuringExecution[]:PodAffinityTerm
      2:preferredDuringSchedulingIgnoredDuringExecution[]:WeightedPodAffinityTerm`,
    PodCertificateProjection: `1:signerName? 2:keyType? 3:maxExpirationSeconds:int 4:credentialBundlePath? 5:keyPath?
      6:certificateChainPath? 7:userAnnotations{} 8:user:int`,
    PodCondition: `1:type 2:status 3:lastProbeTime?:time 4:lastTransitionTime?:time 5:reason? 6:message?
      7:observedGeneration?:int`,
    PodDNSConfig: `1:nameservers[] 2:searches[] 3:options[]:PodDNSConfigOption`,
    PodDNSConfigOption: `1:name? 2:value`,
    PodExtendedResourceClaimStatus: `1:requestMappings[]:ContainerExtendedResourceRequest 2:resourceClaimName`,
    PodIP: `1:ip`,
    PodOS: `1:name`,
    PodReadinessGate: `1:conditionType`,
    PodResourceClaim: `1:name 3:resourceClaimName 4:resourceClaimTemplateName`,
    PodResourceClaimStatus: `1:name 2:resourceClaimName`,
    PodSchedulingGate: `1:name`,
    PodSchedulingGroup: `1:podGroupName`,
    PodSecurityContext: `1:seLinuxOptions:SELinuxOptions 2:runAsUser:int 3:runAsNonRoot:bool 4:supplementalGroups[]:int
      5:fsGroup:int 6:runAsGroup:int 7:sysctls[]:Sysctl 8:windowsOptions:WindowsSecurityContextOptions 9:fsGroupChangePolicy
      10:seccompProfile:SeccompProfile 11:appArmorProfile:AppArmorProfile 12:supplementalGroupsPolicy 13:seLinuxChangePolicy`,
    PodSpec: `1:volumes[]:Volume 2:containers[]:Container 3:restartPolicy? 4:terminationGracePeriodSeconds:int
      5:activeDeadlineSeconds:int 6:dnsPolicy? 7:nodeSelector{} 8:serviceAccountName? 9:serviceAccount? 10:nodeName?
      11:hostNetwork?:bool 12:hostPID?:bool 13:hostIPC?:bool 14:securityContext:PodSecurityContext
      15:imagePullSecrets[]:LocalObjectReference 16:hostname? 17:subdomain? 18:affinity:Affinity 19:schedulerName?
      20:initContainers[]:Container 21:automountServiceAccountToken:bool 22:tolerations[]:Toleration 23:hostAliases[]:HostAlias
      24:priorityClassName? 25:priority:int 26:dnsConfig:PodDNSConfig 27:shareProcessNamespace:bool
      28:readinessGates[]:PodReadinessGate 29:runtimeClassName 30:enableServiceLinks:bool 31:preemptionPolicy
      32:overhead{}:wrapped 33:topologySpreadConstraints[]:TopologySpreadConstraint 34:ephemeralContainers[]:EphemeralContainer
      35:setHostnameAsFQDN:bool 36:os:PodOS 37:hostUsers:bool 38:schedulingGates[]:PodSchedulingGate
      39:resourceClaims[]:PodResourceClaim 40:resources:ResourceRequirements 41:hostnameOverride
      43:schedulingGroup:PodSchedulingGroup 44:evictionResponders[]:EvictionResponder 45:podNetwork`,
    PodStatus: `1:phase? 2:conditions[]:PodCondition 3:message? 4:reason? 5:hostIP? 6:podIP? 7:startTime:time
      8:containerStatuses[]:ContainerStatus 9:qosClass? 10:initContainerStatuses[]:ContainerStatus 11:nominatedNodeName?
      12:podIPs[]:PodIP 13:ephemeralContainerStatuses[]:ContainerStatus 14:resize?
      15:resourceClaimStatuses[]:PodResourceClaimStatus 16:hostIPs[]:HostIP 17:observedGeneration?:int
      18:extendedResourceClaimStatus:PodExtendedResourceClaimStatus 19:allocatedResources{}:wrapped
      20:resources:ResourceRequirements 23:volumeStatuses[]:PodVolumeStatus
      24:extraNodeAllocatableResources[]:ExtraNodeAllocatableResource`,
    PodTemplate: `1:metadata:meta.ObjectMeta 2:template:PodTemplateSpec`,
    PodTemplateSpec: `1:metadata:meta.ObjectMeta 2:spec:PodSpec`,
    PodVolumeStatus: `1:name 2:healthStatus:VolumeHealthStatus 3:hostPhase?`,
    PortStatus: `1:port:int 2:protocol 3:error`,
    PortworxVolumeSource: `1:volumeID 2:fsType? 3:readOnly?:bool`,
    PreferredSchedulingTerm: `1:weight:int 2:preference:NodeSelectorTerm`,
    Probe: `1::ProbeHandler 2:initialDelaySeconds?:int 3:timeoutSeconds?:int 4:periodSeconds?:int 5:successThreshold?:int
      6:failureThreshold?:int 7:terminationGracePeriodSeconds:int`,
    ProbeHandler: `1:exec:ExecAction 2:httpGet:HTTPGetAction 3:tcpSocket:TCPSocketAction 4:grpc:GRPCAction`,
    ProjectedVolumeSource: `1:sources[]:VolumeProjection 2:defaultMode:int 3:defaultUser:int`,
    QuobyteVolumeSource: `1:registry 2:volume 3:readOnly?:bool 4:user? 5:group? 6:tenant?`,
    RBDPersistentVolumeSource: `1:monitors[] 2:image 3:fsType? 4:pool? 5:user? 6:keyring? 7:secretRef:SecretReference
      8:readOnly?:bool`,
    RBDVolumeSource: `1:monitors[] 2:image 3:fsType? 4:pool? 5:user? 6:keyring? 7:secretRef:LocalObjectReference
      8:readOnly?:bool`,
    RangeAllocation: `1:metadata:meta.ObjectMeta 2:range 3:data`,
    ReplicationController: `1:metadata:meta.ObjectMeta 2:spec:ReplicationControllerSpec 3:status:ReplicationControllerStatus`,
    ReplicationControllerCondition: `1:type 2:status 3:lastTransitionTime?:time 4:reason? 5:message?`,
    ReplicationControllerSpec: `1:replicas:int 2:selector{} 3:template:PodTemplateSpec 4:minReadySeconds?:int`,
    ReplicationControllerStatus: `1:replicas:int 2:fullyLabeledReplicas?:int 3:observedGeneration?:int 4:readyReplicas?:int
      5:availableReplicas?:int 6:conditions[]:ReplicationControllerCondition`,
    ResourceClaim: `1:name 2:request?`,
    ResourceFieldSelector: `1:containerName? 2:resource 3:divisor?:wrapped`,
    ResourceHealth: `1:resourceID 2:health? 6:message`,
    ResourceQuota: `1:metadata:meta.ObjectMeta 2:spec:ResourceQuotaSpec 3:status:ResourceQuotaStatus`,
    ResourceQuotaSpec: `1:hard{}:wrapped 2:scopes[] 3:scopeSelector:ScopeSelector`,
    ResourceQuotaStatus: `1:hard{}:wrapped 2:used{}:wrapped`,
    ResourceRequirements: `1:limits{}:wrapped 2:requests{}:wrapped 3:claims[]:ResourceClaim`,
    ResourceStatus: `1:name 2:resources[]:ResourceHealth`,
    SELinuxOptions: `1:user? 2:role? 3:type? 4:level?`,
    ScaleIOPersistentVolumeSource: `1:gateway 2:system 3:secretRef:SecretReference 4:sslEnabled?:bool 5:protectionDomain?
      6:storagePool? 7:storageMode? 8:volumeName? 9:fsType? 10:readOnly?:bool`,
    ScaleIOVolumeSource: `1:gateway 2:system 3:secretRef:LocalObjectReference 4:sslEnabled?:bool 5:protectionDomain?
      6:storagePool? 7:storageMode? 8:volumeName? 9:fsType? 10:readOnly?:bool`,
    ScopeSelector: `1:matchExpressions[]:ScopedResourceSelectorRequirement`,
    ScopedResourceSelectorRequirement: `1:scopeName 2:operator 3:values[]`,
    SeccompProfile: `1:type 2:localhostProfile 3:oci:SecurityProfileOCI`,
    Secret: `1:metadata:meta.ObjectMeta 2:data{} 3:type? 4:stringData{} 5:immutable:bool`,
    SecretEnvSource: `1::LocalObjectReference 2:optional:bool`,
    SecretKeySelector: `1::LocalObjectReference 2:key 3:optional:bool`,
    SecretProjection: `1::LocalObjectReference 2:items[]:KeyToPath 4:optional:bool`,
    SecretReference: `1:name? 2:namespace?`,
    SecretVolumeSource: `1:secretName? 2:items[]:KeyToPath 3:defaultMode:int 4:optional:bool 5:defaultUser:int`,
    SecurityContext: `1:capabilities:Capabilities 2:privileged:bool 3:seLinuxOptions:SELinuxOptions 4:runAsUser:int
      5:runAsNonRoot:bool 6:readOnlyRootFilesystem:bool 7:allowPrivilegeEscalation:bool 8:runAsGroup:int 9:procMount
      10:windowsOptions:WindowsSecurityContextOptions 11:seccompProfile:SeccompProfile 12:appArmorProfile:AppArmorProfile
      13:cgroupOptions:CgroupOptions`,
    SecurityProfileOCI: `1:ref 2:baseProfile:SecurityProfileOCIBase`,
    SecurityProfileOCIBase: `1:type 2:localhostProfile`,
    Service: `1:metadata:meta.ObjectMeta 2:spec:ServiceSpec 3:status:ServiceStatus`,
    ServiceAccount: `1:metadata:meta.ObjectMeta 2:secrets[]:ObjectReference 3:imagePullSecrets[]:LocalObjectReference
      4:automountServiceAccountToken:bool`,
    ServiceAccountTokenProjection: `1:audience? 2:expirationSeconds:int 3:path 4:user:int`,
    ServicePort: `1:name? 2:protocol? 3:port:int 4:targetPort?:int_or_string 5:nodePort?:int 6:appProtocol`,
    ServiceSpec: `1:ports[]:ServicePort 2:selector{} 3:clusterIP? 4:type? 5:externalIPs[] 7:sessionAffinity? 8:loadBalancerIP?
      9:loadBalancerSourceRanges[] 10:externalName? 11:externalTrafficPolicy? 12:healthCheckNodePort?:int
      13:publishNotReadyAddresses?:bool 14:sessionAffinityConfig:SessionAffinityConfig 17:ipFamilyPolicy 18:clusterIPs[]
      19:ipFamilies[] 20:allocateLoadBalancerNodePorts:bool 21:loadBalancerClass 22:internalTrafficPolicy
      23:trafficDistribution`,
    ServiceStatus: `1:loadBalancer:LoadBalancerStatus 2:conditions[]:meta.Condition`,
    SessionAffinityConfig: `1:clientIP:ClientIPConfig`,
    SleepAction: `1:seconds:int`,
    StorageOSPersistentVolumeSource: `1:volumeName? 2:volumeNamespace? 3:fsType? 4:readOnly?:bool 5:secretRef:ObjectReference`,
    StorageOSVolumeSource: `1:volumeName? 2:volumeNamespace? 3:fsType? 4:readOnly?:bool 5:secretRef:LocalObjectReference`,
    Sysctl: `1:name 2:value`,
    TCPSocketAction: `1:port:int_or_string 2:host?`,
    Taint: `1:key 2:value? 3:effect 4:timeAdded:time`,
    Toleration: `1:key? 2:operator? 3:value? 4:effect? 5:tolerationSeconds:int`,
    TopologySelectorLabelRequirement: `1:key 2:values[]`,
    TopologySelectorTerm: `1:matchLabelExpressions[]:TopologySelectorLabelRequirement`,
    TopologySpreadConstraint: `1:maxSkew:int 2:topologyKey 3:whenUnsatisfiable 4:labelSelector:meta.LabelSelector
      5:minDomains:int 6:nodeAffinityPolicy 7:nodeTaintsPolicy 8:matchLabelKeys[]`,
    TypedLocalObjectReference: `1:apiGroup 2:kind 3:name`,
    TypedObjectReference: `1:apiGroup 2:kind 3:name 4:namespace`,
    Volume: `1:name 2::VolumeSource`,
    VolumeDevice: `1:name 2:devicePath`,
    VolumeHealthCondition: `1:status 2:reason 3:message?`,
    VolumeHealthStatus: `1:healthConditions[]:VolumeHealthCondition 2:lastTransitionTime?:time`,
    VolumeMount: `1:name 2:readOnly?:bool 3:mountPath 4:subPath? 5:mountPropagation 6:subPathExpr? 7:recursiveReadOnly
      8:bindMountOptions[]`,
    VolumeMountStatus: `1:name 2:mountPath 3:readOnly?:bool 4:recursiveReadOnly 5:volumeStatus:VolumeStatus`,
    VolumeNodeAffinity: `1:required:NodeSelector`,
    VolumeProjection: `1:secret:SecretProjection 2:downwardAPI:DownwardAPIProjection 3:configMap:ConfigMapProjection
      4:serviceAccountToken:ServiceAccountTokenProjection 5:clusterTrustBundle:ClusterTrustBundleProjection
      6:podCertificate:PodCertificateProjection`,
    VolumeResourceRequirements: `1:limits{}:wrapped 2:requests{}:wrapped`,
    VolumeSource: `1:hostPath:HostPathVolumeSource 2:emptyDir:EmptyDirVolumeSource
      3:gcePersistentDisk:GCEPersistentDiskVolumeSource 4:awsElasticBlockStore:AWSElasticBlockStoreVolumeSource
      5:gitRepo:GitRepoVolumeSource 6:secret:SecretVolumeSource 7:nfs:NFSVolumeSource 8:iscsi:ISCSIVolumeSource
      9:glusterfs:GlusterfsVolumeSource 10:persistentVolumeClaim:PersistentVolumeClaimVolumeSource 11:rbd:RBDVolumeSource
      12:flexVolume:FlexVolumeSource 13:cinder:CinderVolumeSource 14:cephfs:CephFSVolumeSource 15:flocker:FlockerVolumeSource
      16:downwardAPI:DownwardAPIVolumeSource 17:fc:FCVolumeSource 18:azureFile:AzureFileVolumeSource
      19:configMap:ConfigMapVolumeSource 20:vsphereVolume:VsphereVirtualDiskVolumeSource 21:quobyte:QuobyteVolumeSource
      22:azureDisk:AzureDiskVolumeSource 23:photonPersistentDisk:PhotonPersistentDiskVolumeSource
      24:portworxVolume:PortworxVolumeSource 25:scaleIO:ScaleIOVolumeSource 26:projected:ProjectedVolumeSource
      27:storageos:StorageOSVolumeSource 28:csi:CSIVolumeSource 29:ephemeral:EphemeralVolumeSource 30:image:ImageVolumeSource`,
    VolumeStatus: `1:image:ImageVolumeStatus`,
    VsphereVirtualDiskVolumeSource: `1:volumePath 2:fsType? 3:storagePolicyName? 4:storagePolicyID?`,
    WeightedPodAffinityTerm: `1:weight:int 2:podAffinityTerm:PodAffinityTerm`,
    WindowsSecurityContextOptions: `1:gmsaCredentialSpecName 2:gmsaCredentialSpec 3:runAsUserName 4:hostProcess:bool`,
  },
};
