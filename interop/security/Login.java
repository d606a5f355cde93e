// Java's producer and consumer with TLS and SASL. dev/harness/src/interop/security.rs says what the arguments and the output are.
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Login {
    static final String PACKAGE = "org.apache.kafka.common.security.";
    static final String VALUE = "x".repeat(100_000);

    public static void main(String[] arguments) throws Exception {
        for (String login : List.of(arguments).subList(1, arguments.length)) {
            String[] parts = login.split(",", -1);
            try {
                exchange(settings(arguments[0], parts), parts[5], Long.parseLong(parts[6]));
                System.out.println("ok");
            } catch (ExecutionException error) {
                boolean isRefused = error.getCause() instanceof AuthenticationException;
                System.out.println((isRefused ? "refused: " : "failed: ") + error.getCause());
            }
        }
    }

    static Properties settings(String folder, String[] parts) throws Exception {
        String mechanism = parts[2], user = parts[3], secret = parts[4];
        var settings = new Properties();
        settings.put("bootstrap.servers", parts[0]);
        settings.put("security.protocol", parts[1]);
        settings.put("ssl.truststore.location", folder + "/trust.jks");
        settings.put("ssl.truststore.password", "changeit");
        String credentials = " required username=\"" + user + "\" password=\"" + secret + "\"";
        switch (mechanism) {
            case "" -> {}
            case "CERTIFICATE" -> {
                settings.put("ssl.keystore.location", folder + "/" + user + ".p12");
                settings.put("ssl.keystore.password", "changeit");
            }
            case "PLAIN" -> settings.put("sasl.jaas.config", PACKAGE + "plain.PlainLoginModule" + credentials + ";");
            case "TOKEN" -> settings.put("sasl.jaas.config", PACKAGE + "scram.ScramLoginModule" + credentials + " tokenauth=true;");
            case "OAUTHBEARER" -> {
                String url = "file:" + Files.writeString(Path.of(folder, user + ".jwt"), secret);
                System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
                settings.put("sasl.oauthbearer.token.endpoint.url", url);
                settings.put("sasl.login.callback.handler.class", PACKAGE + "oauthbearer.OAuthBearerLoginCallbackHandler");
                settings.put("sasl.jaas.config", PACKAGE + "oauthbearer.OAuthBearerLoginModule required;");
            }
            default -> settings.put("sasl.jaas.config", PACKAGE + "scram.ScramLoginModule" + credentials + ";");
        }
        if (parts[1].startsWith("SASL")) {
            settings.put("sasl.mechanism", mechanism.equals("TOKEN") ? "SCRAM-SHA-256" : mechanism);
        }
        return settings;
    }

    static void exchange(Properties settings, String topic, long pauseMs) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, 0, null, VALUE)).get();
            Thread.sleep(pauseMs);
            producer.send(new ProducerRecord<>(topic, 0, null, VALUE)).get();
            boolean hasRenewed = producer.metrics().values().stream().anyMatch(metric ->
                metric.metricName().name().equals("successful-reauthentication-total") && (double) metric.metricValue() > 0);
            if (pauseMs > 0 && !hasRenewed) {
                throw new AssertionError("no session was renewed");
            }
        }
        settings.put("fetch.max.wait.ms", "20");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            consumer.seek(new TopicPartition(topic, 0), 0);
            for (int count = 0; count < 2; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    if (!record.value().equals(VALUE)) {
                        throw new AssertionError("a value has changed");
                    }
                    count++;
                }
            }
        }
    }
}
