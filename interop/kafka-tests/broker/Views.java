package adapter;

import static java.util.concurrent.CompletableFuture.completedFuture;

import javassist.util.proxy.ProxyFactory;

import kafka.server.*;

import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.*;
import org.apache.kafka.metadata.*;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.IntegrationTestUtils;
import org.apache.kafka.server.authorizer.*;
import org.apache.kafka.storage.internals.log.UnifiedLog;

import scala.Option;

import java.io.File;
import java.lang.reflect.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Answers what tests ask of a server's objects from facts outside the process: ports, files,
 * metrics, requests. Any other question means "cannot run".
 */
public class Views {
    static final Map<Class<?>, Class<?>> CLASSES = new ConcurrentHashMap<>();

    interface Answers {
        Object to(Method method, Object[] args) throws Exception;
    }

    /** Returns an object of a class of Kafka whose methods all lead to `answers`. */
    static <T> T view(Class<T> type, Answers answers) {
        Object view =
                org.objenesis.ObjenesisHelper.newInstance(
                        CLASSES.computeIfAbsent(
                                type,
                                found -> {
                                    ProxyFactory factory = new ProxyFactory();
                                    if (found.isInterface())
                                        factory.setInterfaces(new Class<?>[] {found});
                                    else factory.setSuperclass(found);
                                    factory.setFilter(
                                            method ->
                                                    method.getDeclaringClass() != Object.class
                                                            && !method.getName()
                                                                    .contains("$default$"));
                                    return factory.createClass();
                                }));
        ((javassist.util.proxy.Proxy) view)
                .setHandler(
                        (self, method, original, args) ->
                                method.getName().equals("toString")
                                        ? type.getName()
                                        : answers.to(method, args));
        return type.cast(view);
    }

    /** The patched methods of Kafka's servers call this. */
    public static Object call(SharedServer shared, Object server, String name, Object[] args)
            throws Exception {
        Node node = Node.ALL.computeIfAbsent(shared, Node::new);
        switch (name) {
            case "startup":
                node.start(server);
                return null;
            case "shutdown":
                node.stop();
                return null;
            case "awaitShutdown":
                if (node.isAlive()) node.process.waitFor();
                return null;
            case "boundPort":
                return answer(node, name, null, args);
            default:
                return answer(node, name, server.getClass().getMethod(name).getReturnType(), args);
        }
    }

    static Object answer(Node node, String name, Class<?> type, Object[] arguments)
            throws Exception {
        switch (name) {
            case "socketServer",
                    "dataPlaneRequestProcessor",
                    "raftManager",
                    "raftLog",
                    "client",
                    "loader",
                    "controller",
                    "replicaManager",
                    "logManager",
                    "groupCoordinator",
                    "lifecycleManager":
                return view(
                        type,
                        (method, args) ->
                                answer(node, method.getName(), method.getReturnType(), args));
            case "metadataCache":
                var cache =
                        new KRaftMetadataCache(
                                node.config.nodeId(),
                                () -> org.apache.kafka.server.common.KRaftVersion.KRAFT_VERSION_0);
                return view(
                        KRaftMetadataCache.class,
                        (method, args) -> {
                            cache.setImage(node.image());
                            return method.invoke(cache, args);
                        });

                // The state of the node.
            case "config":
                return node.config;
            case "brokerId", "localBrokerId":
                return node.config.nodeId();
            case "brokerEpoch":
                return node.image().cluster().broker(node.config.nodeId()).epoch();
            case "isShutdown":
                return !node.isAlive();
            case "brokerState":
                return node.isAlive() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
            case "boundPort":
                return node.ports.get(((ListenerName) arguments[0]).value().toUpperCase());
            case "endOffset":
                return new org.apache.kafka.raft.LogOffsetMetadata(Logs.end(node.logs.metadata()));
            case "leaderAndEpoch":
                return node.quorumLeader();
            case "lastAppliedOffset":
                return node.image().offset();
            case "isActive":
                return String.valueOf(node.http("/metrics")).contains("current_state=\"leader\"");
            case "isConsumerGroupProtocolEnabled":
                return node.config
                                .getList("group.coordinator.rebalance.protocols")
                                .contains("consumer")
                        && node.image().features().finalizedVersions().containsKey("group.version");
            case "waitForReadyBrokers":
                while (node.image().cluster().brokers().values().stream()
                                .filter(broker -> !broker.fenced())
                                .count()
                        < (int) arguments[0]) Thread.sleep(20);
                return completedFuture(null);
            case "findAllTopicIds", "findTopicIds":
                Map<String, Object> ids = new HashMap<>();
                node.image()
                        .topics()
                        .topicsByName()
                        .forEach(
                                (topic, found) ->
                                        ids.put(
                                                topic,
                                                arguments.length == 1
                                                        ? found.id()
                                                        : new ResultOrError<>(found.id())));
                return completedFuture(ids);
            case "groupMetadataTopicConfigs":
                return Map.of(
                        "cleanup.policy",
                        "compact",
                        "compression.type",
                        "producer",
                        "segment.bytes",
                        "" + node.config.getInt("offsets.topic.segment.bytes"));
            case "partitionFor":
                return org.apache.kafka.common.utils.Utils.abs(arguments[0].hashCode())
                        % node.config.getInt("offsets.topic.num.partitions");

                // Logs and partitions.
            case "liveLogDirs":
                return node.config.logDirs().stream().map(File::new).toList();
            case "getLog", "localLog", "localLogOrException":
                if (arguments.length > 1 && (boolean) arguments[1])
                    throw Evidence.needsInternals("a future log");
                UnifiedLog log = log(node, (TopicPartition) arguments[0]);
                return type == Optional.class
                        ? Optional.ofNullable(log)
                        : type == Option.class ? Option.apply(log) : log;
            case "onlinePartition":
                return Option.apply(partition(node, (TopicPartition) arguments[0]));

                // Security.
            case "quotas", "quotaManagers":
                return Quotas.managers(node);
            case "authorizerPlugin":
                return Option.apply(
                        node.config.originals().containsKey("authorizer.class.name")
                                ? Plugin.wrapInstance(authorizer(node), null, "")
                                : null);
            case "tokenCache":
                var tokens = new DelegationTokenCache(ScramMechanism.mechanismNames());
                node.image()
                        .delegationTokens()
                        .tokens()
                        .forEach((id, found) -> tokens.addToken(id, found.tokenInformation()));
                return tokens;
            case "credentialProvider":
                // The caller keeps the result, so the node gets time to apply the last change.
                Thread.sleep(300);
                var provider = new CredentialProvider(ScramMechanism.mechanismNames(), null);
                node.image()
                        .scram()
                        .mechanisms()
                        .forEach(
                                (mechanism, users) ->
                                        users.forEach(
                                                (user, credential) ->
                                                        provider.updateCredential(
                                                                mechanism,
                                                                user,
                                                                credential.toCredential())));
                return provider;
            default:
                throw Evidence.needsInternals(name);
        }
    }

    static UnifiedLog log(Node node, TopicPartition partition) {
        for (String parent : node.config.logDirs()) {
            File folder = new File(parent, partition.toString()).getAbsoluteFile();
            if (folder.exists()) {
                return view(
                        UnifiedLog.class,
                        (method, arguments) -> ofLog(node, partition, folder, method.getName()));
            }
        }
        return null;
    }

    private static Object ofLog(Node node, TopicPartition partition, File folder, String name)
            throws Exception {
        return switch (name) {
            case "dir" -> folder;
            case "parentDir" -> folder.getParent();
            case "logStartOffset" -> logStartOffset(node, partition);
            case "logEndOffset" -> Logs.end(Logs.batches(folder));
            case "numberOfSegments" -> folder.list((parent, file) -> file.endsWith(".log")).length;
            default -> throw Evidence.needsInternals("log." + name);
        };
    }

    /** Asks with the replica id for debugging, which followers answer too. */
    private static long logStartOffset(Node node, TopicPartition partition) throws Exception {
        var earliest =
                new ListOffsetsRequestData.ListOffsetsPartition()
                        .setPartitionIndex(partition.partition())
                        .setTimestamp(ListOffsetsRequest.EARLIEST_TIMESTAMP);
        var request =
                ListOffsetsRequest.Builder.forReplica(
                                (short) 5, ListOffsetsRequest.DEBUGGING_REPLICA_ID)
                        .setTargetTimes(
                                ListOffsetsRequest.toListOffsetsTopics(Map.of(partition, earliest)))
                        .build();

        int port = node.ports.values().iterator().next();
        ListOffsetsResponse response = IntegrationTestUtils.connectAndReceive(request, port);
        return response.topics().get(0).partitions().get(0).offset();
    }

    static kafka.cluster.Partition partition(Node node, TopicPartition partition) {
        var topic = node.image().topics().getTopic(partition.topic());
        var state = topic == null ? null : topic.partitions().get(partition.partition());
        if (state == null
                || !node.isAlive()
                || !Replicas.contains(state.replicas, node.config.nodeId())) return null;
        return view(
                kafka.cluster.Partition.class,
                (method, arguments) ->
                        switch (method.getName()) {
                            case "getLeaderEpoch" -> state.leaderEpoch;
                            case "isLeader" -> state.leader == node.config.nodeId();
                            case "leaderReplicaIdOpt" -> Option.apply(state.leader);
                            case "leaderLogIfLocal" ->
                                    Option.apply(
                                            state.leader == node.config.nodeId()
                                                    ? log(node, partition)
                                                    : null);
                            default ->
                                    throw Evidence.needsInternals("partition." + method.getName());
                        });
    }

    /** Lists and changes ACLs. It never decides: that is the product's work. */
    @SuppressWarnings("unchecked")
    static Authorizer authorizer(Node node) {
        return view(
                Authorizer.class,
                (method, arguments) -> {
                    if (method.getName().equals("acls"))
                        return node.image().acls().acls().values().stream()
                                .map(acl -> acl.toBinding())
                                .filter(((AclBindingFilter) arguments[0])::matches)
                                .toList();
                    if (!method.getName().endsWith("Acls") || !node.isController)
                        throw Evidence.needsInternals("authorizer." + method.getName());

                    AbstractRequest request =
                            method.getName().equals("createAcls")
                                    ? new CreateAclsRequest.Builder(
                                                    new CreateAclsRequestData()
                                                            .setCreations(
                                                                    ((List<AclBinding>)
                                                                                    arguments[1])
                                                                            .stream()
                                                                                    .map(
                                                                                            CreateAclsRequest
                                                                                                    ::aclCreation)
                                                                                    .toList()))
                                            .build()
                                    : new DeleteAclsRequest.Builder(
                                                    new DeleteAclsRequestData()
                                                            .setFilters(
                                                                    ((List<AclBindingFilter>)
                                                                                    arguments[1])
                                                                            .stream()
                                                                                    .map(
                                                                                            DeleteAclsRequest
                                                                                                    ::deleteAclsFilter)
                                                                                    .toList()))
                                            .build();

                    AbstractResponse response =
                            IntegrationTestUtils.connectAndReceive(request, node.controllerPort());
                    for (Errors error : response.errorCounts().keySet())
                        if (error != Errors.NONE)
                            throw Evidence.needsInternals(
                                    "authorizer." + method.getName() + ": " + error);
                    if (response instanceof DeleteAclsResponse deletion)
                        return deletion.filterResults().stream()
                                .map(result -> completedFuture(deletedAcls(result)))
                                .toList();
                    return Collections.nCopies(
                            ((List<?>) arguments[1]).size(),
                            completedFuture(AclCreateResult.SUCCESS));
                });
    }

    /** Tests wait until each of these is gone from the brokers. */
    static AclDeleteResult deletedAcls(DeleteAclsResponseData.DeleteAclsFilterResult result) {
        return new AclDeleteResult(
                result.matchingAcls().stream()
                        .map(DeleteAclsResponse::aclBinding)
                        .map(AclDeleteResult.AclBindingDeleteResult::new)
                        .toList());
    }
}
