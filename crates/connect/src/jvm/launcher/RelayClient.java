package mainstem;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import jakarta.ws.rs.core.HttpHeaders;
import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.util.Base64;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import javax.crypto.Mac;
import javax.crypto.SecretKey;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.connect.runtime.rest.InternalRequestSignature;
import org.apache.kafka.connect.runtime.rest.RestClient;
import org.apache.kafka.connect.runtime.rest.errors.ConnectRestException;

/** Sends the requests for other Java workers through Mainstem's workers, since their ports are closed. */
final class RelayClient extends RestClient {
    private final Parent parent;

    RelayClient(AbstractConfig config, Parent parent) {
        super(config);
        this.parent = parent;
    }

    @Override
    public <T> HttpResponse<T> httpRequest(String url, String method, HttpHeaders unused, Object content,
            TypeReference<T> format, SecretKey key, String algorithm) {
        URI target = URI.create(url);
        String path = target.getRawPath() + (target.getRawQuery() == null ? "" : "?" + target.getRawQuery());

        try {
            String body = content == null ? "" : Parent.JSON.writeValueAsString(content);
            Map<String, Object> request = Map.of("method", method, "path", path, "body", body, "headers", sign(body, key, algorithm));
            JsonNode response = parent.relay(target.getRawAuthority(), request);

            int status = response.get("status").asInt();
            if (status >= 300) {
                throw new ConnectRestException(status, response.get("body").path("message").asText());
            }
            return new HttpResponse<>(status, Map.of(), Parent.JSON.convertValue(response.get("body"), format));
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new ConnectRestException(500, "The request to another worker was interrupted");
        } catch (IOException | ExecutionException | GeneralSecurityException error) {
            throw new ConnectRestException(500, "The request to another worker has failed: " + error);
        }
    }

    private static Map<String, String> sign(String body, SecretKey key, String algorithm) throws GeneralSecurityException {
        if (key == null || algorithm == null) {
            return Map.of();
        }
        Mac mac = Mac.getInstance(algorithm);
        mac.init(key);
        String signature = Base64.getEncoder().encodeToString(mac.doFinal(body.getBytes(StandardCharsets.UTF_8)));
        return Map.of(
            InternalRequestSignature.SIGNATURE_HEADER, signature,
            InternalRequestSignature.SIGNATURE_ALGORITHM_HEADER, algorithm);
    }
}
