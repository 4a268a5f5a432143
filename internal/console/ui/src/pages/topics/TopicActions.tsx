import { PlusIcon, Trash2Icon } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { navigate } from 'wouter/use-browser-location';
import { apiUrl, change, request, type Schemas } from '../../api/client';
import { Action, ActionForm } from '../../components/Action';
import { Checkbox, type Fields, Input, Select } from '../../components/Form';
import { Banner } from '../../components/Status';
import { t } from '../../i18n/translate';
import { links, withQuery } from '../../lib/links';

const TYPES = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'PRIORITY', 'LITE'] as const;
const QUEUE_COUNT = { type: 'number', min: 1, max: 1024, required: true };

function RetentionInput({ hours }: { hours?: number }) {
  return (
    <Input
      label="Retention in hours"
      name="retention"
      hint="Has no effect without tieredStoreUrl, or below fileReservedTime."
      placeholder={t('Default')}
      defaultValue={hours || ''}
      type="number"
      min={1}
      max={2_000_000}
    />
  );
}

function MaxAgeInput({ age }: { age?: string }) {
  return (
    <Input
      label="Maximum age"
      name="maxAge"
      hint="Hides older messages from consumers, such as 1h or 7d. It frees no disk space."
      placeholder={t('None')}
      defaultValue={age === 'none' ? '' : age}
      maxLength={32}
    />
  );
}

/**
 * Previews a change. `accepted` is false while the change has warnings that the dialog has not shown for these very values.
 * It is 'confirmed' once the user has accepted them.
 */
function useWarnings() {
  const [shown, setShown] = useState<{ url: string; warnings: string[] }>();
  const accepted = async (topic: string, values: object) => {
    const url = apiUrl('/topics/{topic}/preview', { topic, ...values });
    if (shown?.url === url) return 'confirmed';
    const { warnings } = await request<Schemas['Warnings']>(url);
    setShown(warnings.length > 0 ? { url, warnings } : undefined);
    return warnings.length === 0;
  };
  const banner = shown && (
    <Banner tone="warn" title={t('Nothing was changed yet. Confirm again to accept these warnings.')}>
      {shown.warnings.map((warning) => (
        <p key={warning}>{warning}</p>
      ))}
    </Banner>
  );
  return { accepted, banner };
}

export function CreateTopic() {
  return (
    <Action label="Create topic" needs={['Create', 'Topic']} icon={PlusIcon} look="primary">
      <CreateForm />
    </Action>
  );
}

function CreateForm() {
  const { accepted, banner } = useWarnings();
  const create = async (field: Fields) => {
    const name = field('name').trim();
    const settings = {
      queues: Number(field('queues')),
      type: TYPES.find((type) => type === field('type')),
      cluster: field('cluster').trim(),
      retentionHours: Number(field('retention')),
      maxAge: field('maxAge').trim(),
    };
    if (!(await accepted(name, { create: true, ...settings }))) return null;
    await change('post', '/topics', {}, { name, ...settings });
    navigate(links.topic(name));
    return t('Created topic {0}.', name);
  };
  return (
    <ActionForm confirm="Create" run={create}>
      <Input label="Name" name="name" hint="Letters, digits, hyphens and underscores." maxLength={127} required />
      <div className="fields">
        <Input label="Queues per replica group" name="queues" defaultValue={8} {...QUEUE_COUNT} />
        <Select label="Type" name="type" values={TYPES} defaultValue="NORMAL">
          <option value="">{t('Untyped')}</option>
        </Select>
      </div>
      <RetentionInput />
      <MaxAgeInput />
      <Input label="Cluster" name="cluster" placeholder={t('All clusters')} />
      {banner}
    </ActionForm>
  );
}

type EditProps = { topic: string; route: Schemas['Route'] };

export function EditTopic({ topic, route }: EditProps) {
  return (
    <Action label="Edit" subject={`${topic} (${route.broker})`} needs={['Create', `Topic:${topic}`]}>
      <EditForm topic={topic} route={route} />
    </Action>
  );
}

/** Edits a topic on all its replica groups. The dialog opens with the settings of the first. */
export function EditTopicEverywhere({ topic, routes }: { topic: string; routes: Schemas['Route'][] }) {
  const [first] = routes;
  const settings = (r: Schemas['Route']) =>
    [r.readQueues, r.writeQueues, r.readable, r.writable, r.retentionHours, r.maxAge].join();
  return (
    first && (
      <Action label="Edit on all replica groups" needs={['Create', `Topic:${topic}`]} subject={topic}>
        <EditForm topic={topic} route={first} everywhere>
          {routes.some((r) => settings(r) !== settings(first)) && (
            <Banner tone="warn" title={t('The replica groups have different settings')}>
              {t('These are the settings of {0}. All get the values that you edit, and keep the others.', first.broker)}
            </Banner>
          )}
        </EditForm>
      </Action>
    )
  );
}

function EditForm({ topic, route, everywhere, children }: EditProps & { everywhere?: boolean; children?: ReactNode }) {
  // Sending a retention can shorten the archive, so it is sent only if the user changed what the dialog opened with.
  const [hours] = useState(route.retentionHours);
  const { accepted, banner } = useWarnings();
  const save = async (field: Fields) => {
    const settings = {
      ...(everywhere ? { allBrokers: true } : { broker: route.broker }),
      ...field.edited({
        readQueues: Number(field('readQueues')),
        writeQueues: Number(field('writeQueues')),
        readable: !!field('readable'),
        writable: !!field('writable'),
        maxAge: field('maxAge').trim() || 'none',
      }),
      retentionHours: Number(field('retention')) === hours ? undefined : Number(field('retention')),
    };
    const consent = await accepted(topic, settings);
    if (!consent) return null;
    return change('put', '/topics/{topic}', { topic }, { ...settings, hideUnread: consent === 'confirmed' });
  };
  return (
    <ActionForm confirm="Save" run={save}>
      {children}
      <div className="fields">
        <Input label="Read queues" name="readQueues" defaultValue={route.readQueues} {...QUEUE_COUNT} />
        <Input label="Write queues" name="writeQueues" defaultValue={route.writeQueues} {...QUEUE_COUNT} />
      </div>
      <Checkbox name="readable" defaultChecked={route.readable}>
        {t('Readable')}
      </Checkbox>
      <Checkbox name="writable" defaultChecked={route.writable}>
        {t('Writable')}
      </Checkbox>
      <RetentionInput hours={hours} />
      <MaxAgeInput age={route.maxAge} />
      {banner}
    </ActionForm>
  );
}

export function DeleteTopic({ topic }: { topic: string }) {
  return (
    <Action label="Delete" needs={['Delete', `Topic:${topic}`]} subject={topic} icon={Trash2Icon} look="danger">
      <DeleteForm topic={topic} />
    </Action>
  );
}

function DeleteForm({ topic }: { topic: string }) {
  const [typed, setTyped] = useState('');
  const remove = async () => {
    await change('delete', '/topics/{topic}', { topic });
    navigate(withQuery('/topics'));
    return t('Deleted topic {0}.', topic);
  };
  return (
    <ActionForm confirm="Delete" destructive disabled={typed !== topic} run={remove}>
      <p>{t('This deletes the topic with its messages and consumer offsets on all brokers. It cannot be undone.')}</p>
      <p>{t('The messages are hidden at once, and stay on disk until their files expire.')}</p>
      <Input label="Type the topic’s name to confirm" value={typed} onChange={(e) => setTyped(e.target.value)} />
    </ActionForm>
  );
}
