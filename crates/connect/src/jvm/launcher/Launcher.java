package mainstem;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.connector.policy.ConnectorClientConfigOverridePolicy;
import org.apache.kafka.connect.runtime.Connect;
import org.apache.kafka.connect.runtime.distributed.DistributedConfig;
import org.apache.kafka.connect.runtime.isolation.PluginDesc;
import org.apache.kafka.connect.runtime.isolation.Plugins;
import org.apache.kafka.connect.runtime.rest.ConnectRestServer;
import org.slf4j.LoggerFactory;

/** Runs Apache Kafka's worker for the process that has started it, or lists the classes of a plug-in. */
public final class Launcher extends ConnectDistributed {
    private final Parent parent;

    private Launcher(Parent parent) {
        this.parent = parent;
    }

    public static void main(String[] arguments) {
        Parent parent = new Parent();
        try {
            JsonNode order = parent.connect();
            Map<String, String> settings = Parent.JSON.convertValue(order.get("settings"), new TypeReference<>() {});
            if (order.path("scan").asBoolean()) {
                parent.send("classes", scan(settings));
                System.exit(0);
            }

            order.get("properties").properties().forEach(
                entry -> System.getProperties().putIfAbsent(entry.getKey(), entry.getValue().asText()));
            PortGuard.expect(order.get("authorization").asText());
            new Launcher(parent).serve(settings);
            System.exit(0);
        } catch (Throwable error) {
            LoggerFactory.getLogger(Launcher.class).error("cannot start", error);
            System.exit(2);
        }
    }

    private static List<Map<String, String>> scan(Map<String, String> settings) {
        Plugins plugins = new Plugins(settings);
        List<Set<? extends PluginDesc<?>>> kinds = List.of(
            plugins.sourceConnectors(), plugins.sinkConnectors(), plugins.converters(),
            plugins.headerConverters(), plugins.transformations(), plugins.predicates());

        List<Map<String, String>> found = new ArrayList<>();
        for (Set<? extends PluginDesc<?>> kind : kinds) {
            for (PluginDesc<?> plugin : kind) {
                if (!plugin.location().equals("classpath")) {
                    found.add(Map.of("class", plugin.className(), "type", plugin.typeName(), "version", plugin.version()));
                }
            }
        }
        return found;
    }

    private void serve(Map<String, String> settings) {
        settings.put("listeners", "http://127.0.0.1:0");
        settings.put("rest.extension.classes", PortGuard.class.getName());

        Plugins plugins = new Plugins(settings);
        plugins.compareAndSwapWithDelegatingLoader();
        DistributedConfig config = createConfig(settings);

        // Both the server and the herder send requests to other workers. Kafka's own start gives them a direct client.
        RelayClient relay = new RelayClient(config, parent);
        ConnectRestServer server = new ConnectRestServer(config.rebalanceTimeout(), relay, config.originals());
        server.initializeServer();

        String workerId = server.advertisedUrl().getRawAuthority();
        String policyName = config.getString(DistributedConfig.CONNECTOR_CLIENT_POLICY_CLASS_CONFIG);
        var policy = plugins.newPlugin(policyName, config, ConnectorClientConfigOverridePolicy.class);
        var connect = new Connect<>(createHerder(config, workerId, plugins, policy, server, relay), server);

        connect.start();
        parent.send("port", server.serverUrl().getPort());
        connect.awaitStop();
    }

    /** Kafka does not start without its default converters, although connectors can name others. */
    @Override
    protected DistributedConfig createConfig(Map<String, String> settings) {
        for (String key : List.of("key.converter", "value.converter")) {
            try {
                Utils.getContextOrKafkaClassLoader().loadClass(settings.get(key));
            } catch (ClassNotFoundException missing) {
                settings.put(key + "." + MissingConverter.WANTED, settings.get(key));
                settings.put(key, MissingConverter.class.getName());
            }
        }
        return super.createConfig(settings);
    }
}
